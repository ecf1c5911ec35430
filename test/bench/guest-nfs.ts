import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Ipv4, type Subnet, subnetOf } from "../../server/base/lib/ipv4.ts";
import type { Command } from "../../server/base/os/processes.ts";
import { type BackendName, runIn } from "../../server/netboot/nfs/backend.ts";
import { exportsOf, type NfsExports, sharedMount } from "../../server/netboot/nfs/exports.ts";
import { ganeshaConfig } from "../../server/netboot/nfs/ganesha-config.ts";
import { prepareHandleSigning } from "../../server/netboot/nfs/handle-signing.ts";
import { exportCommands } from "../../server/netboot/nfs/kernel-exports.ts";
import { exportEntries, kernelPlan } from "../../server/netboot/nfs/kernel-plan.ts";
import { findServers, withSystemDirectories } from "../../server/netboot/nfs/servers-found.ts";
import { maxNfsLeaseSeconds } from "../../server/state/config/exports.ts";
import { type Guest, waitInGuest } from "./uml-guests.ts";

export const nfsServers: readonly BackendName[] = ["ganesha", "kernel"];
export const serverTitles: Readonly<Record<BackendName, string>> = {
  ganesha: "NFS-Ganesha",
  kernel: "the kernel's server",
};

/** Returns the directory that a server exports. The nodes mount it at the same path. */
export const exportOf = (server: BackendName): string => `/srv/${server}`;

/** Starts both NFS servers on the first guest, and mounts their exports on the others. All options come from the head's own code. */
export async function serveAndMount(head: Guest, nodes: readonly Guest[], place: string): Promise<void> {
  const [ganesha, kernel] = [headExports(head, "ganesha", 2050), headExports(head, "kernel", 2049)];
  await head.run(`mkdir /srv/images\n${kernelScript(kernel)}\n${await ganeshaScript(ganesha, place)}`);
  const mounts = [ganesha, kernel].map((exports) => {
    const { source, options } = sharedMount(exports);
    return `mkdir ${exports.shared}; mount -t nfs4 -o ${options},hard ${source} ${exports.shared}`;
  });
  await Promise.all(nodes.map((node) => node.run(`modprobe nfsv4\n${mounts.join("\n")}`)));
}

function headExports({ address }: Guest, backend: BackendName, port: number): NfsExports {
  return exportsOf({
    address: address as Ipv4,
    imageStore: "/srv/images",
    sharedDirectory: exportOf(backend),
    stateDirectory: "/run/state",
    ports: { dhcp: 67, bootServer: 4011, tftp: 69, http: 8080, nfs: port },
    nfs: { backend, clients: "nodes", leaseSeconds: maxNfsLeaseSeconds },
  });
}

const clientsOf = ({ address }: NfsExports): Subnet[] => [subnetOf(address, 24)];
const lineOf = ({ file, args }: Command): string => [file, ...args].join(" ");

function kernelScript(exports: NfsExports): string {
  const plan = kernelPlan(exports);
  const entries = exportEntries(exports, clientsOf(exports), () => false);
  return `touch /var/lib/nfs/etab
mkdir /var/lib/nfs/v4recovery
${[plan.loadModule, plan.mountControl, ...exportCommands(entries)].map(lineOf).join("\n")}
${lineOf(plan.mountd)} &>/run/mountd.log &
${lineOf(plan.startThreads)}`;
}

async function ganeshaScript(exports: NfsExports, place: string): Promise<string> {
  const searchPath = withSystemDirectories(process.env["PATH"] ?? "");
  const { release } = (await findServers(searchPath, runIn(searchPath))).ganesha;
  const directory = join(place, "ganesha");
  mkdirSync(directory);
  const environment = Object.entries(await prepareHandleSigning(directory, exports));
  writeFileSync(
    join(directory, "config"),
    ganeshaConfig(exports, clientsOf(exports), "/run/ganesha", { release }),
  );
  const command = `ganesha.nfsd -F -f ${directory}/config -L /run/ganesha.log -p /run/ganesha.pid`;
  // A client takes two servers with the same host name for one.
  return `mkdir /run/ganesha
cd ${directory}
unshare --uts sh -c 'hostname ganesha; exec env ${environment.map((entry) => entry.join("=")).join(" ")} ${command}' &>>/run/ganesha.log &
${waitInGuest("grep -q 'SERVER INITIALIZED' /run/ganesha.log", "/run/ganesha.log")}`;
}

/** Returns how many requests of each kind a node has sent to a server. SEQUENCE only renews the lease, and is left out. */
export async function requestCounts(node: Guest, server: BackendName): Promise<Map<string, number>> {
  const program = `$1 == "device" { ours = $5 == "${exportOf(server)}" } ours && $1 ~ /^[A-Z_]+:$/ && $2 > 0 { print $1 $2 }`;
  const lines = (await node.run(`awk '${program}' /proc/self/mountstats`)).split("\n");
  const counts = new Map(lines.map((line) => [line.replace(/:.*/, ""), Number(line.replace(/.*:/, ""))]));
  counts.delete("SEQUENCE");
  return counts;
}
