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
const maxFiles = 100_000;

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
  /** The round in which each listed file was last open. */
  readonly #lastRounds = new Map<string, number>();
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
    for (const file of this.#written.split("\0").slice(0, -1)) this.#lastRounds.set(file, 0);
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
      for (const file of await mapInSlices(open.values().take(maxFiles), paths.pathOf))
        if (file !== undefined && isWithin(directory, file)) this.#lastRounds.set(file, this.#round);
    }
    for (const [file, round] of this.#lastRounds)
      if (this.#round - round > keptRounds) this.#lastRounds.delete(file);
  }

  #save(): void {
    const text = [...this.#lastRounds.keys()].map((file) => `${file}\0`).join("");
    if (text === this.#written) return;
    if (text === "") rmSync(this.#deps.list, { force: true });
    else replaceFile(this.#deps.list, Buffer.from(text, "latin1"), { mode: 0o600 });
    this.#written = text;
  }
}

/** Returns the inodes that clients have open, by their device in the form of mountinfo (fs/nfsd/nfs4state.c, nfs4_show_open). */
async function openInodes(control: string): Promise<Map<string, Set<bigint>>> {
  const inodes = new Map<string, Set<bigint>>();
  const clients = path.join(control, "clients");
  for (const client of await readdir(clients).catch(() => [])) {
    // A client can leave meanwhile.
    const states = await readFile(path.join(clients, client, "states"), "latin1").catch(() => "");
    const opens = states.matchAll(/\{ type: open, [^"]*superblock: "([\da-f]+):([\da-f]+):(\d+)"/g);
    for (const [, major = "", minor = "", inode = ""] of opens) {
      const device = `${Number.parseInt(major, 16)}:${Number.parseInt(minor, 16)}`;
      inodes.getOrInsert(device, new Set()).add(BigInt(inode));
    }
  }
  return inodes;
}
