import { createHash } from "node:crypto";
import { formatSubnet, type Subnet } from "../../base/lib/ipv4.ts";
import { type NfsClients, nodeCountOf } from "./clients.ts";
import { type ExportedDirectory, type NfsExports, nobodyId } from "./exports.ts";
import type { ExportEntry } from "./kernel-exports.ts";
import type { Command } from "../../base/os/processes.ts";

/** The commands that start and stop the kernel's NFS server (rpc.nfsd(8), rpc.mountd(8)). */
export type KernelPlan = {
  loadModule: Command;
  /** The file system by which nfsd is controlled. */
  mountControl: Command;
  startThreads: Command;
  stopThreads: Command;
  mountd: Command;
};

/** Where nfsd's control files are. */
export const controlDirectory = "/proc/fs/nfsd";

/** Requests served at once. A disk, not the processor, is what they wait for. */
const minThreads = 16;
/** Each thread reserves a buffer of up to 1 MiB. */
const maxThreads = 256;
/** Unless `max_connections` is set, Linux before 6.14 drops connections above (threads + 3) × 20. */
const connectionsPerThread = 20;
/** The jobs of one node send many requests at once, and a thread waits for the disk whenever one of them writes. */
const threadsPer = { node: 8, cpu: 8 };

/** A node that comes back after a restart of the server has this long to claim its locks; others wait meanwhile. */
export const graceSeconds = 10;

/** With `managesGroups`, mountd looks up each user's groups. Without it, /etc/nfs.conf decides whether it does. */
export function kernelPlan(exports: NfsExports, managesGroups = false): KernelPlan {
  return {
    loadModule: { file: "modprobe", args: ["nfsd"] },
    mountControl: { file: "mount", args: ["-t", "nfsd", "nfsd", controlDirectory] },
    startThreads: {
      file: "rpc.nfsd",
      // -N, -V: no NFSv3. -G, -L: seconds of grace and of a lease; the long forms are spelt differently in manual page
      // and program.
      args: `-N 3 -V 4 -H ${exports.address} -p ${exports.port} -G ${graceSeconds} -L ${exports.leaseSeconds} ${minThreads}`.split(
        " ",
      ),
    },
    stopThreads: { file: "rpc.nfsd", args: ["0"] },
    // Without version 3 it opens no port: it only answers the kernel. Several workers (-t) could disagree like two daemons.
    mountd: {
      file: "rpc.mountd",
      args: ["-F", "-N", "3", "-V", "4", "-u", "-t", "1", ...(managesGroups ? ["--manage-gids"] : [])],
    },
  };
}

/** Returns the number of server threads for these clients, on a head with this many CPUs. */
export function threadsFor(clients: NfsClients, cpus: number): number {
  const forJobs = Math.min(threadsPer.node * nodeCountOf(clients), threadsPer.cpu * cpus);
  const forConnections = Math.ceil(clients.connections / connectionsPerThread);
  return Math.min(maxThreads, Math.max(minThreads, forJobs, forConnections));
}

/** Returns one entry for each export and client. A prefix length, even /32, keeps exportfs from querying DNS. */
export function exportEntries(
  { directories }: NfsExports,
  clients: readonly Subnet[],
  isOwnFileSystem: (path: string) => boolean,
): ExportEntry[] {
  return directories.flatMap((directory) => {
    const options = exportOptions(directory, isOwnFileSystem(directory.path));
    return clients.map((subnet) => ({ path: directory.path, client: formatSubnet(subnet), options }));
  });
}

/**
 * exports(5). `secure`: only root on a node may state which user a request is from. `fsid`: file handles survive a reboot
 * of the head, also on file systems without a UUID. `subtree_check`: without it, a guessed file handle reaches any file
 * on the same file system. It changes the handle of a file that is moved to another directory (open-files.ts), so it is omitted
 * for a writable export that is a whole file system. A root file has its own file system, and needs no check either.
 * `mountpoint`: until the head has mounted a root file after a reboot, mountd delays requests instead of rejecting them
 * (support/export/cache.c of nfs-utils).
 */
function exportOptions(directory: ExportedDirectory, isWholeFileSystem: boolean): string {
  return [
    directory.access,
    "sync",
    "secure",
    "sec=sys",
    directory.trustRoot ? "no_root_squash" : "root_squash",
    `anonuid=${nobodyId}`,
    `anongid=${nobodyId}`,
    (directory.access === "rw" || directory.isRootFile) && isWholeFileSystem
      ? "no_subtree_check"
      : "subtree_check",
    ...(directory.isRootFile ? ["mountpoint"] : []),
    `fsid=${identityOfPath(directory.path)}`,
  ].join(",");
}

/** A UUID that is always the same for the path. */
function identityOfPath(path: string): string {
  const digits = createHash("sha256").update(path).digest("hex");
  return [
    digits.slice(0, 8),
    digits.slice(8, 12),
    digits.slice(12, 16),
    digits.slice(16, 20),
    digits.slice(20, 32),
  ].join("-");
}
