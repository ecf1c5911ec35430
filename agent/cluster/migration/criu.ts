import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import type { Socket } from "node:net";
import { basename, dirname, join } from "node:path";
import { orUndefined } from "../../../common/errors.ts";
import type { Owner } from "../jobs/host.ts";
import type { Channel } from "../peers/channel.ts";
import { writeAhead } from "../peers/write-ahead.ts";
import { deletedBytesMost, isDeletedTemporary, withoutDeleted } from "./blockers.ts";
import type { ImageStore } from "./image-store.ts";
import { moveMessage } from "./protocol.ts";

export const usualCriuPaths: readonly string[] = ["/usr/local/sbin/criu", "/usr/sbin/criu", "/usr/bin/criu"];

export const criuMissing = "CRIU is not installed; add the package criu to the node's image";

const logFile = "criu.log";
const restoreLogFile = "restore.log";

/** The target puts the job into a control group of its own. Without --cpu-cap, CRIU does not compare the processors. */
const jobOptions = ["--manage-cgroups=ignore", "--cpu-cap=fpu,ins", "--file-locks"];

/**
 * Returns a script that gives the restored processes their /proc, and holds them before they run (agent/native/mexecd/migratable.h). If it
 * is killed or mexecd closes the pipe, CRIU kills them. CRIU passes no descriptors to its scripts.
 */
function gateScript(firstPid: number): string {
  return `#!/bin/sh
[ "$CRTOOLS_SCRIPT_ACTION" = post-restore ] || exit 0
exec </proc/$PPID/fd/0 7>/proc/$PPID/fd/7
../mexec --namespaces prepare "$CRTOOLS_INIT_PID" ${firstPid} || exit
echo "$CRTOOLS_INIT_PID" >&7
read -r _
`;
}

/** A CRIU process that exchanges memory pages with its counterpart on the other node. */
export type PageTransfer = {
  /** Resolves with the number of bytes sent. Rejects with CRIU's error. */
  done: Promise<number>;
  /** Resolves when a page server accepts pages, or when CRIU has exited. */
  ready: Promise<unknown>;
  receive: (bytes: Uint8Array) => void;
  onProgress?: () => void;
  /** Makes CRIU fail. It is never killed, since that would leave its injected code in the job. */
  abort: () => void;
};

/** The processes of a job; `pid` is its init. */
type Tree = { pid: number; owner: Owner };

/** `launcher`: the arguments that start CRIU. */
type Invocation = { launcher: readonly string[]; action: string; options: readonly string[] };

/** Runs the `criu` program. */
export class Criu {
  readonly #paths: readonly string[];
  readonly #mexec: string;
  #tracksMemory: Promise<boolean> | undefined;

  /** `mexec`: the native program. */
  constructor(paths: readonly string[], mexec: string) {
    this.#paths = paths;
    this.#mexec = mexec;
  }

  get installed(): boolean {
    return this.#paths.some((path) => existsSync(path));
  }

  /** Whether the kernel tracks changed pages. The first call also fills CRIU's cache of kernel features, which takes a while. */
  tracksMemory(): Promise<boolean> {
    const argv = ["check", "--no-default-config", "--feature", "mem_dirty_track"];
    this.#tracksMemory ??= once(spawn(this.#program(), argv, { stdio: "ignore" }), "exit").then(
      ([status]) => status === 0,
      () => false,
    );
    return this.#tracksMemory;
  }

  /** Sends the job's memory while it continues to run. */
  preDump({ pid, owner }: Tree, store: ImageStore, channel: Channel): PageTransfer {
    const options = ["--tree", `${pid}`, "--page-server", "--track-mem"];
    return this.#transfer({ launcher: this.#asOwner(owner), action: "pre-dump", options }, store, channel);
  }

  /** Dumps a frozen job, and leaves it frozen. `incremental`: only the pages changed since the last pre-dump are sent. */
  dump(
    { pid, owner, group, incremental }: Tree & { group: string; incremental: boolean },
    store: ImageStore,
    channel: Channel,
  ): PageTransfer {
    const job = [
      "--tree",
      `${pid}`,
      "--freeze-cgroup",
      group,
      "--leave-running",
      "--ghost-limit",
      `${deletedBytesMost}`,
    ];
    const memory = ["--page-server", ...(incremental ? ["--track-mem"] : [])];
    const launcher = [this.#mexec, "--namespaces", "dump", `${pid}`, ...this.#asOwner(owner)];
    return this.#transfer(
      { launcher, action: "dump", options: [...job, ...memory, ...jobOptions] },
      store,
      channel,
    );
  }

  /** Receives the pages of one dump. Pages that it replaces in an earlier dump are freed. */
  pageServer(store: ImageStore, channel: Channel): PageTransfer {
    return this.#transfer(
      { launcher: [this.#program()], action: "page-server", options: ["--auto-dedup", "--status-fd", "4"] },
      store,
      channel,
    );
  }

  /**
   * Returns the command with which mexecd restores the latest dump. `pipes`: the inodes of the job's pipes on the source. `firstPid`: the ID
   * of the job's next process.
   */
  restoreCommand(store: ImageStore, pipes: readonly string[], owner: Owner, firstPid: number): string[] {
    writeFileSync(`${store.root}/gate`, gateScript(firstPid), { mode: 0o700 });
    symlinkSync(this.#mexec, `${store.root}/mexec`);
    const inherited = pipes.flatMap((inode, index) =>
      inode === "0" ? [] : ["--inherit-fd", `fd[${index + 3}]:pipe:[${inode}]`],
    );
    const files = ["--no-default-config", "--images-dir", store.directory, "--log-file", restoreLogFile];
    // The path is relative to the images, because the job's /proc hides the store's own path from CRIU's last calls of the script.
    const detached = ["--restore-detached", "--action-script", "../gate"];
    return [
      this.#mexec,
      "--namespaces",
      "restore",
      ...this.#asOwner(owner),
      "restore",
      ...files,
      "--auto-dedup",
      ...detached,
      ...jobOptions,
      ...inherited,
    ];
  }

  /** `isOfCpu`: CRIU has refused the CPU. Only its log shows that, by the prefix of the module that has failed. */
  restoreErrors(store: ImageStore): { errors: string; isOfCpu: boolean } {
    const errors = errorsIn(`${store.directory}/${restoreLogFile}`);
    return { errors, isOfCpu: errors.startsWith("cpu: ") };
  }

  #program(): string {
    const program = this.#paths.find((path) => existsSync(path));
    if (program === undefined) throw new Error(criuMissing);
    return program;
  }

  /** Returns the arguments that start CRIU with the library agent/native/owner-access/preload.c. */
  #asOwner({ uid, gid, groups }: Owner): string[] {
    return [this.#mexec, "--owner-access", `${uid}`, `${gid}`, groups.join(), this.#program()];
  }

  #transfer({ launcher, action, options }: Invocation, store: ImageStore, channel: Channel): PageTransfer {
    const common = ["--no-default-config", "--log-file", logFile, "--ps-socket", "3", ...store.nextRound()];
    const log = `${store.directory}/${logFile}`;
    const [program = "", ...prefix] = launcher;
    const child = spawn(program, [...prefix, action, ...common, ...options], {
      stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"],
    });
    const socket = child.stdio[3] as Socket;
    let sent = 0;
    let aborted = false;
    socket.on("data", (chunk: Buffer) => {
      sent += chunk.length;
      transfer.onProgress?.();
      if (!aborted && !channel.send(moveMessage.pages, chunk)) socket.pause();
    });
    channel.onDrain = () => void socket.resume();
    socket.on("drain", () => channel.resume());
    socket.on("close", () => channel.resume());
    // The exit status reports the failure.
    socket.on("error", () => undefined);
    const done = once(child, "close").then(([status, signal]) => {
      if (status === 0) return sent;
      throw new Error(
        `criu ${action} failed: ${signal === null ? errorsIn(log) || "it logged no error" : `killed by ${signal}`}`,
      );
    });
    const transfer: PageTransfer = {
      done,
      ready: new Promise((resolve) =>
        child.stdio[4]?.on("data", resolve).on("error", resolve).on("close", resolve),
      ),
      receive: (bytes) => {
        if (socket.writable && !writeAhead(socket, bytes)) channel.pause();
      },
      abort: () => {
        aborted = true;
        socket.end();
        socket.resume();
      },
    };
    return transfer;
  }
}

/** Returns the name that the program of a job's init had before it was deleted. */
export function initFileOf(pid: number): string {
  return orUndefined(() => readlinkSync(`/proc/${pid}/exe`))?.replace(/ \(deleted\)$/, "") ?? "";
}

/** Removes the copies of that program that a killed restore has left. They would make the next restore of the job fail. */
export function removeInitCopies(initFile: string): void {
  const directory = dirname(initFile);
  if (!/-init-\w{6}$/.test(initFile) || !existsSync(directory)) return;
  for (const name of readdirSync(directory))
    if (name.startsWith(basename(initFile))) rmSync(join(directory, name), { force: true });
}

/** Removes the copies of the job's deleted temporary files that a killed restore has left. `paths`: the job's open files. */
export function removeGhostFiles(paths: readonly string[]): void {
  const deleted = new Set(paths.filter(isDeletedTemporary).map(withoutDeleted));
  for (const directory of new Set([...deleted].map((path) => dirname(path))))
    for (const name of orUndefined(() => readdirSync(directory)) ?? []) {
      const original = /^(.+)\.cr\.[0-9a-f]+\.ghost$/s.exec(name)?.[1];
      if (original !== undefined && deleted.has(join(directory, original)))
        orUndefined(() => rmSync(join(directory, name)));
    }
}

/** Returns the first errors in a log of CRIU; the later ones are consequences. */
function errorsIn(log: string): string {
  const text = existsSync(log) ? readFileSync(log, "utf8") : "";
  const errors = [...text.matchAll(/Error \([^)]*\): (.*)/g)]
    .map(([, error = ""]) => error.trim())
    // CRIU reports this in containers, and continues.
    .filter((error) => !error.includes("RLIMIT_NOFILE for self"));
  return errors.slice(0, 2).join("; ").slice(0, 400);
}
