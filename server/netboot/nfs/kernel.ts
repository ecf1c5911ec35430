import { createHash } from "node:crypto";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import path from "node:path";
import pLimit from "p-limit";
import { messageOf } from "../../base/lib/errors.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import { daemonsNamed, openFilesOf, type ProcessIdentity, runsCommand } from "../../base/os/processes.ts";
import type { Explanation } from "../../state/model/explanation.ts";
import { type NfsBackend, type Run, runIn, runOrThrow } from "./backend.ts";
import type { NfsClients } from "./clients.ts";
import { type NfsExports, withRoots } from "./exports.ts";
import {
  entriesWithout,
  exportCommands,
  type ExportEntry,
  readExportsFile,
  unexportCommands,
  writeExportsFile,
} from "./kernel-exports.ts";
import { controlDirectory, exportEntries, kernelPlan, threadsFor } from "./kernel-plan.ts";
import { announceMountd, KernelThreads, type ServerOwner } from "./kernel-threads.ts";
import { type ExportFiles, otherExports, replacedRoot } from "./machine-exports.ts";
import { noService, type ServiceState } from "./machine-service.ts";
import { isOwnFileSystem } from "./mounts.ts";
import { withSystemDirectories } from "./servers-found.ts";

/**
 * `exportfs -r` and a restart of the system's NFS service drop every export that is not listed in a file. Without this
 * file, running nodes would lose their root file systems.
 */
export const exportsFile = "/etc/exports.d/provision.exports";

/** The connection limit of a small cluster, which leaves room for other clients of the same server. */
const minConnections = 4096;

/**
 * When to flush the kernel's export caches again after a change. If mountd answers from the old export table just after
 * exportfs has flushed them, the kernel keeps that answer for 30 minutes, and refuses a new node or serves a removed one.
 */
const flushDelaysMs = [1000, 10_000];

/** The delay before a failed export is retried doubles, because every run of exportfs flushes the kernel's caches. */
const retryDelayMs = { first: 5000, max: 300_000 };

export type KernelBackend = NfsBackend & {
  /** Decides who owns the server. Without this call, the head does. */
  chooseOwner: (service: ServiceState) => ServerOwner;
  threads: () => number;
  /** Makes the requests that need rpc.mountd wait for the next 30 s, instead of failing. */
  holdRequests: () => void;
  /** Returns the open files of the processes that `findForeign` has found last. */
  foreignFiles: () => string[];
  /** Returns true if the last `release` with this state directory has left the exports in place. */
  hasKeptExports: () => boolean;
  /** Returns true if a head with this state directory has used the kernel's server since the last `forget`. */
  wasUsed: () => boolean;
  /** Like `release`, but always removes the exports. Running nodes lose their root. */
  withdraw: () => Promise<void>;
  /** Removes the head's files, and leaves the running server to the administrator. */
  forget: () => void;
};

/** The kernel's NFS server. A machine has only one. If its own NFS service owns it, the head only adds its exports and raises the connection limit. */
export function kernelBackend(options: {
  exports: NfsExports;
  clients: () => NfsClients;
  managesGroups?: boolean;
  /** Returns a value that changes whenever the groups of the head's users may have changed, or undefined if they are unknown. */
  groupsVersion?: () => string | undefined;
  directory: string;
  run: Run;
  service?: () => Promise<ServiceState>;
  /** nfsd's control files; elsewhere in tests. */
  control?: string;
  files: ExportFiles;
  /** Ends the grace period of new threads at once, because the recorded clients have used another head since. */
  skipsGrace?: boolean;
  /** Returns true if nodes will continue to read their roots from this machine after the head has stopped. */
  isInUse?: () => boolean;
  elapsedMs?: () => number;
  cpus?: number;
}): KernelBackend {
  const { exports, clients, directory, run, files, control = controlDirectory } = options;
  const {
    elapsedMs = () => performance.now(),
    service = async () => noService,
    skipsGrace = false,
  } = options;
  const plan = kernelPlan(exports, options.managesGroups);
  const threads = new KernelThreads({
    plan,
    port: exports.port,
    directory,
    control,
    run,
    service,
    skipsGrace,
  });
  const keptMarker = path.join(directory, "kernel-exports-were-kept");
  let owner: ServerOwner = "head";
  const raiseConnectionLimit = (current: NfsClients): void => {
    const limit = path.join(control, "max_connections");
    const wanted = Math.max(minConnections, current.connections);
    if (existsSync(limit) && Number(readOrEmpty(limit)) < wanted) writeFileSync(limit, `${wanted}\n`);
  };
  let applied: NfsClients | undefined;
  let flushesAtMs: number[] = [];
  let flushedGroups = options.groupsVersion?.();
  const flushIfDue = async (): Promise<void> => {
    // The kernel also keeps each user's groups for 30 minutes.
    const groups = options.groupsVersion?.() ?? flushedGroups;
    if (groups !== flushedGroups) flushesAtMs = [0, ...flushDelaysMs].map((delayMs) => elapsedMs() + delayMs);
    flushedGroups = groups;
    if (elapsedMs() < (flushesAtMs[0] ?? Infinity)) return;
    flushesAtMs.shift();
    await run({ file: "exportfs", args: ["-f"] });
  };
  let refusals: ReadonlyMap<string, string> = new Map();
  let retry: { delayMs: number; atMs: number } | undefined;
  const applyNow = async (): Promise<void> => {
    // exportfs flushes the kernel's caches, and the threads of a killed head may be running without mountd.
    announceMountd(control);
    const current = clients();
    const entries = exportEntries(withRoots(exports, current.roots ?? []), current.subnets, isOwnFileSystem);
    refusals = await publish(entries, files.own, run, [exports.images.path, exports.shared ?? []].flat());
    if (owner === "head") {
      await threads.start();
      await threads.raiseTo(threadsFor(current, options.cpus ?? availableParallelism()));
    }
    raiseConnectionLimit(current);
    applied = current;
    const waitMs = retry === undefined ? retryDelayMs.first : Math.min(retry.delayMs * 2, retryDelayMs.max);
    retry = refusals.size === 0 ? undefined : { delayMs: waitMs, atMs: elapsedMs() + waitMs };
    flushesAtMs = flushDelaysMs.map((delayMs) => elapsedMs() + delayMs);
  };
  // A repair can coincide with an update.
  const oneAtATime = pLimit(1);
  const apply = (): Promise<void> => oneAtATime(applyNow);
  const removeExportsFile = (): void => {
    for (const file of [files.own, keptMarker]) rmSync(file, { force: true });
  };
  const withdraw = async (): Promise<void> => {
    await threads.stop();
    await publish([], files.own, run, []);
    removeExportsFile();
  };
  let foreign: ProcessIdentity[] = [];
  return {
    name: "kernel",
    command: plan.mountd,
    digest: createHash("sha256").update(JSON.stringify(plan)).digest("hex"),
    logFile: path.join(directory, "mountd.log"),
    // Two mountd processes can derive different file handles for the parents of an export, and every mount then fails
    // as stale (support/export/v4root.c of nfs-utils before 3.1.2).
    findForeign: () => {
      foreign = daemonsNamed("rpc.mountd", "nfsv4.exportd").filter(
        ({ pid }) => !runsCommand(pid, plan.mountd),
      );
      return foreign[0];
    },
    foreignFiles: () => foreign.flatMap(({ pid }) => openFilesOf(pid)),
    // On SIGTERM, mountd would also remove the machine's own one from rpcbind, where NFSv3 clients look for it.
    stopMs: 0,
    chooseOwner: (state) => {
      owner = threads.chooseOwner(state);
      return owner;
    },
    threads: () => threads.count(),
    holdRequests: () => announceMountd(control),
    prepare: async () => {
      if (owner === "service") threads.checkPort();
      else if (!existsSync(path.join(control, "threads"))) {
        await runOrThrow(run, plan.loadModule);
        // Loading the module mounts it where systemd has a unit for that.
        if (!existsSync(path.join(control, "threads"))) await runOrThrow(run, plan.mountControl);
      }
      await apply();
    },
    repair: apply,
    update: async () => {
      const hasChanged = clients() !== applied;
      const isRetryDue = retry !== undefined && elapsedMs() >= retry.atMs;
      await (hasChanged || isRetryDue ? apply() : flushIfDue());
      return hasChanged;
    },
    refusals: () => refusals,
    explain: () => rootExplanation(files),
    release: async () => {
      await threads.stop();
      // A server without the exports rejects a node's reads, and squashfs caches those errors. The machine's own NFS
      // service may be running now, or may start before the next head.
      if (threads.count() === 0 && options.isInUse?.() !== true) return await withdraw();
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeFileSync(keptMarker, "");
    },
    hasKeptExports: () => existsSync(keptMarker),
    wasUsed: () => existsSync(keptMarker) || threads.hasRecord(),
    withdraw,
    forget: () => {
      removeExportsFile();
      threads.forget();
    },
  };
}

function rootExplanation(files: ExportFiles): Explanation | undefined {
  const root = replacedRoot(otherExports(files));
  if (root === undefined) return undefined;
  const { place, text } = root;
  const line = place === undefined ? `the export of ${root.path}` : `the line "${text}" at ${place}`;
  return {
    message: `${line} has fsid=0, which hides all other paths of the server from every client`,
    hint: `${place === undefined ? "" : `remove the option fsid from ${place}, then `}run exportfs -ra; the clients of ${root.path} then mount it by its full path`,
  };
}

/** Removes the exports that `file` lists from the running server. */
export async function unexportListed(file: string, searchPath: string): Promise<void> {
  const run = runIn(withSystemDirectories(searchPath));
  // exportfs fails for an entry that is not exported, but removes the others.
  for (const command of unexportCommands(readExportsFile(file))) await run(command);
}

/**
 * Makes `entries` the head's exports. New ones are added before old ones are removed, so that no client is locked out meanwhile.
 * Only a directory in `required` stops the server if the kernel cannot export it. The errors of the others are returned by path.
 */
async function publish(
  entries: readonly ExportEntry[],
  file: string,
  run: Run,
  required: readonly string[],
): Promise<Map<string, string>> {
  const obsolete = entriesWithout(readExportsFile(file), entries);
  // Until they are removed, the file lists the obsolete entries too, in case the head is killed.
  writeExportsFile(file, [...entries, ...obsolete]);
  const refusals = new Map<string, string>();
  for (const [directory, same] of Map.groupBy(entries, (entry) => entry.path)) {
    try {
      for (const command of exportCommands(same)) await runOrThrow(run, command);
    } catch (error) {
      if (required.includes(directory)) throw error;
      refusals.set(directory, messageOf(error));
    }
  }
  // exportfs fails for an entry that is not exported, as after a reboot, but removes the others.
  for (const command of unexportCommands(obsolete)) await run(command);
  if (obsolete.length > 0) writeExportsFile(file, entries);
  return refusals;
}
