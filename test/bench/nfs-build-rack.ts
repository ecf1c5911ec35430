import { chmodSync, existsSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { execa } from "execa";
import type { Membership } from "../../common/membership.ts";
import type { BackendName } from "../../server/netboot/nfs/backend.ts";
import { makeAuthority } from "../../server/nodes/trust/authority.ts";
import { cachedNativeProgram } from "../support/jobs/cached-compiler.ts";
import type { ClusterFile } from "../support/cluster/cluster-driver.ts";
import { bundledAgent } from "../support/cluster/cluster-rack.ts";
import { identity } from "../support/cluster/mesh-scene.ts";
import { testMember } from "../support/cluster/peer-pair.ts";
import { exportOf, nfsServers, serveAndMount } from "./guest-nfs.ts";
import { linuxPart } from "./linux-part.ts";
import type { Bench } from "./measuring.ts";
import { type Guest, type Guests, startGuests, waitInGuest } from "./uml-guests.ts";
import type { Workplace } from "./workplace.ts";

const userId = 60_000;
const socket = "/run/agent.sock";

/** The prefix of a command that runs as the owner of the trees. The servers squash root. */
const asUser = `setpriv --reuid ${userId} --regid ${userId} --clear-groups`;

/** The copy of the tree that no server exports. */
export const localTree = "/srv/local";

/** Guests with agents. The first has a part of the Linux tree on its disk, and exports one copy with each NFS server to the others. */
export type NfsBuildRack = Pick<Guests, "limit"> & {
  home: Guest;
  nodes: readonly [Guest, ...Guest[]];
  /** The cached part of the tree on this machine. */
  part: string;
  /** The guests can read this directory. */
  place: string;
};

export async function withNfsBuildRack(
  bench: Bench,
  { count, visible = [] }: { count: number; visible?: readonly string[] },
  use: (rack: NfsBuildRack) => Promise<void>,
): Promise<void> {
  const { scratch, say } = bench.workplace;
  const part = await linuxPart(bench.workplace);
  const place = scratch("nfs-build");
  chmodSync(place, 0o755);
  const disk = await diskWith(part, bench.workplace);
  say(`starting ${count} guests with NFS and agents`);
  const guests = await startGuests(bench, {
    count,
    disk,
    visible: [place, dirname(process.execPath), ...visible],
  });
  try {
    const [home, first, ...others] = guests.all;
    if (home === undefined || first === undefined) throw new Error("a build over NFS needs two machines");
    const nodes = [first, ...others] as const;
    await home.run("mount /dev/ubda /srv");
    await serveAndMount(home, nodes, place);
    await startAgents(home, nodes, place);
    await use({ home, nodes, part, place, limit: guests.limit });
  } finally {
    await guests.stop();
  }
}

/** Returns a cached ext4 image with the three copies of the tree. */
async function diskWith(part: string, { scratch }: Workplace): Promise<string> {
  const kept = `${part}.ext4`;
  if (existsSync(kept)) return kept;
  const [files, disk] = [scratch("files"), join(scratch("disk"), "image")];
  for (const name of [...nfsServers, basename(localTree)]) {
    await execa("cp", ["-a", part, join(files, name)]);
    await execa("chown", ["-R", `${userId}:${userId}`, join(files, name)]);
  }
  await execa("mkfs.ext4", ["-q", "-E", "lazy_itable_init=0", "-d", files, disk, "1G"]);
  renameSync(disk, kept);
  return kept;
}

async function startAgents(home: Guest, nodes: readonly Guest[], place: string): Promise<void> {
  const program = await cachedNativeProgram(join(place, "native"));
  for (const name of ["mexec", "mpmake"]) symlinkSync(program, join(place, name));
  const agent = await bundledAgent(place);
  const authority = makeAuthority();
  const guests = [home, ...nodes];
  const membership: Membership = {
    version: "1",
    keys: [{ id: 1, key: "5a".repeat(32) }],
    users: { uidMin: userId, uidMax: userId },
    members: guests.map(({ id, address }) => ({ ...testMember(id, { address }), boot: 1 })),
  };
  for (const guest of guests) {
    const { id } = guest;
    const content: ClusterFile = {
      own: identity({ id, name: testMember(id).name, boot: 1 }, authority),
      membership,
      program,
      socket,
      shared: guest === home ? nfsServers.map(exportOf) : [],
      server: home.address,
      criu: "/nonexistent",
    };
    const file = join(place, `member-${id}.json`);
    writeFileSync(file, JSON.stringify(content));
    await guest.run(`nice -n -10 ${process.execPath} ${agent} ${file} &>/run/agent.log &
${waitInGuest(`[ -S ${socket} ]`, "/run/agent.log")}`);
  }
  const mexec = `${asUser} env -i PATH=/usr/bin PROVISION_AGENT_SOCKET=${socket} ${place}/mexec`;
  for (const { id } of nodes) {
    const acceptsJobs = `${mexec} -n ${testMember(id).name} true &>/run/mexec.log`;
    await home.run(`cd ${exportOf("kernel")}\n${waitInGuest(acceptsJobs, "/run/mexec.log")}`);
  }
}

/** Returns a script that runs a command as an ordinary user, with the variables that Linux's top makefile would pass to it. */
export function kbuild(
  tree: string,
  command: string,
  variables: Readonly<Record<string, string>> = {},
): string {
  const environment = Object.entries({ PATH: "/usr/bin", ...variables }).map((entry) => entry.join("="));
  return `cd ${tree}/build; ${asUser} env -i ${environment.join(" ")} ./kbuild ${command} -s`;
}

/** Returns a script that removes the results of a build from a copy of the tree. */
export function removeObjects(tree: string): string {
  return `${asUser} find ${tree}/build/kernel '(' -name '*.o' -o -name '.*.o.cmd' ')' -delete; sync`;
}

/** Builds in the copy that a server exports, and returns mpmake's summary. Throws if no node has run a recipe. */
export async function mpmake(
  { home, place }: NfsBuildRack,
  server: BackendName,
  words: readonly string[],
): Promise<string> {
  const variables = { PROVISION_AGENT_SOCKET: socket, MPMAKE_NODE_SHELL: join(place, "native/mpmake/sh") };
  const summary = await home.run(
    kbuild(exportOf(server), `${place}/mpmake --summary ${words.join(" ")}`, variables),
  );
  if (!/ [1-9]\d* on other nodes/.test(summary) || summary.includes("warning"))
    throw new Error(`the build was not spread as expected: ${summary.replaceAll("\n", "; ")}`);
  return summary.replaceAll(/^ +CC .*\n/gm, "");
}
