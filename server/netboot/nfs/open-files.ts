/**
 * Lets a node keep an open file that was moved to another directory. With `subtree_check`, a file handle names the file's directory, so
 * a rebooted kernel cannot find a moved file from it. It accepts the handle once the file's new path has been looked up
 * (find_acceptable_alias in fs/exportfs/expfs.c). The head therefore lists the paths of the open files, and they are looked up before
 * the server starts.
 */
import { readFileSync, rmSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import path from "node:path";
import { innermost, type KernelMount, parseMountinfo } from "../../../common/mounts.ts";
import { isWithin } from "../../../common/paths.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { mapInSlices } from "../../base/lib/slices.ts";
import { every, type Loop } from "../../base/os/every.ts";
import { readOrEmpty, replaceFile } from "../../base/os/files.ts";
import type { Command } from "../../base/os/processes.ts";
import type { Run } from "./backend.ts";
import { findsPathsOn, openInodePaths } from "./inode-paths.ts";
import { controlDirectory } from "./kernel-plan.ts";
import { runningThreads } from "./kernel-threads.ts";
import { isOwnFileSystem } from "./mounts.ts";

/** The machine's NFS service reads this list before the head has started, so its path cannot depend on the configuration. */
export const openFilesList = "/var/lib/nfs/provision-open-files";

const minPauseMs = 5000;
/** With many nodes, the pause is this many times as long as a round. */
const pauseFactor = 20;
const maxPauseMs = 60_000;
/** A file stays listed for this many rounds after it was last open, because nodes open their files again only after a server's start. */
const keptRounds = 24;
/** These limits keep a user with many open files from exhausting the head. */
const maxFiles = 100_000;
const maxListBytes = 16 * 1024 * 1024;

/** Returns the command that looks up the listed files. Its time limit covers a link that leads to a hung file server. */
export function lookUpCommand(list = openFilesList): Command {
  const script = `exec >/dev/null 2>&1; timeout 60 xargs -0 -r -a ${list} stat --; exit 0`;
  return { file: "/bin/sh", args: ["-c", script] };
}

/** An export whose file handles name the directory, and the mount that holds it. */
type CheckedExport = { directory: string; mount: KernelMount };

/** Returns the exports that are only a part of their file system. */
function checkedExports(directories: readonly string[], mountinfo: string): CheckedExport[] {
  const mounts = parseMountinfo(mountinfo);
  return directories.flatMap((directory) => {
    const mount = innermost(mounts, directory);
    return mount === undefined || isOwnFileSystem(directory, mountinfo) ? [] : [{ directory, mount }];
  });
}

/** Returns the exports in which a moved file does not survive a reboot, with the type of their file system. */
export function unprotectedExports(
  directories: readonly string[],
  mountinfo = readFileSync("/proc/self/mountinfo", "utf8"),
): { directory: string; type: string }[] {
  return checkedExports(directories, mountinfo)
    .map(({ directory, mount }) => ({ directory, type: mount.type }))
    .filter(({ type }) => type !== "tmpfs" && !findsPathsOn(type));
}

export type OpenFilesDeps = {
  /** The exports in which users may move files. */
  directories: readonly string[];
  run: Run;
  log: Log;
  /** The list and nfsd's control files are elsewhere in tests. */
  list?: string;
  control?: string;
};

export class OpenFiles {
  readonly #deps: Required<OpenFilesDeps>;
  /** Each listed file with the round in which it was last open. The key is its inode, or its path if a previous head has listed it. */
  readonly #files = new Map<string, { path: string; round: number }>();
  #listBytes = 0;
  #round = 0;
  #written = "";
  #loop: Loop | undefined;

  constructor(deps: OpenFilesDeps) {
    this.#deps = { list: openFilesList, control: controlDirectory, ...deps };
  }

  /** Looks up the files that the previous head has listed, and keeps the list current. Call it before the server starts. */
  async start(): Promise<void> {
    const { list, run, log } = this.#deps;
    this.#written = readOrEmpty(list, "latin1");
    for (const file of this.#written.split("\0").slice(0, -1)) this.#add(file, file);
    if (this.#written !== "") await run(lookUpCommand(list));
    const pauseMs = (tookMs = 0): number => Math.min(maxPauseMs, Math.max(minPauseMs, pauseFactor * tookMs));
    this.#loop = every({ pauseMs, log, failure: "cannot list the files that nodes have open" }, async () => {
      const startedMs = performance.now();
      await this.#survey();
      const tookMs = performance.now() - startedMs;
      this.#save();
      return tookMs;
    });
  }

  /** Lists the files a last time. Call it before the server stops. */
  async stop(): Promise<void> {
    if (this.#loop === undefined) return;
    await this.#loop.stop();
    this.#loop = undefined;
    try {
      await this.#survey();
      this.#save();
    } catch (error) {
      this.#deps.log.error({ error: messageOf(error) }, "cannot list the files that nodes have open");
    }
  }

  async #survey(): Promise<void> {
    const { directories, control } = this.#deps;
    const exports = checkedExports(directories, await readFile("/proc/self/mountinfo", "utf8")).filter(
      ({ mount }) => findsPathsOn(mount.type),
    );
    // A stopped server knows no open files, although the nodes still have them.
    if (exports.length === 0 || runningThreads(control) === 0) return;
    const inodes = await openInodes(control);
    this.#round += 1;
    for (const { directory, mount } of exports) {
      const open = inodes.get(mount.device);
      if (open === undefined) continue;
      using paths = openInodePaths(directory, mount.type);
      await mapInSlices(open.values().take(maxFiles), (inode) => {
        const file = paths.pathOf(inode);
        if (file !== undefined && isWithin(directory, file)) this.#add(`${mount.device}:${inode}`, file);
      });
    }
    for (const [key, { round }] of this.#files) if (this.#round - round > keptRounds) this.#remove(key);
  }

  #add(key: string, file: string): void {
    const addedBytes = file.length - (this.#files.get(key)?.path.length ?? 0);
    if (this.#listBytes + addedBytes > maxListBytes) return;
    this.#listBytes += addedBytes;
    this.#files.set(key, { path: file, round: this.#round });
  }

  #remove(key: string): void {
    this.#listBytes -= this.#files.get(key)?.path.length ?? 0;
    this.#files.delete(key);
  }

  #save(): void {
    const text = [...this.#files.values()].map((file) => `${file.path}\0`).join("");
    if (text === this.#written) return;
    if (text === "") rmSync(this.#deps.list, { force: true });
    else replaceFile(this.#deps.list, Buffer.from(text, "latin1"), { mode: 0o600 });
    this.#written = text;
  }
}

/**
 * Returns the inodes that clients have open, by their device in the form of mountinfo (nfs4_show_open in fs/nfsd/nfs4state.c). A client
 * with a write delegation opens and moves the file without the server's knowledge of the open.
 */
export async function openInodes(control: string): Promise<Map<string, Set<bigint>>> {
  const inodes = new Map<string, Set<bigint>>();
  const clients = path.join(control, "clients");
  for (const client of await readdir(clients).catch(() => [])) {
    // A client can leave meanwhile.
    const states = await readFile(path.join(clients, client, "states"), "latin1").catch(() => "");
    const opens = states.matchAll(
      /\{ type: (?:open|deleg, access: r?w), [^"]*superblock: "([\da-f]+):([\da-f]+):(\d+)"/g,
    );
    for (const [, major = "", minor = "", inode = ""] of opens) {
      const device = `${Number.parseInt(major, 16)}:${Number.parseInt(minor, 16)}`;
      inodes.getOrInsert(device, new Set()).add(BigInt(inode));
    }
  }
  return inodes;
}
