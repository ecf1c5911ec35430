import { existsSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../../common/errors.ts";
import { type FileCleanup, fileCleanupFile, limitsScript, slurmCommandPath } from "../../../common/limits.ts";
import { UserNames } from "../../lib/user-names.ts";
import { readJson, readText } from "../../lib/files.ts";
import { type Run, runProgram } from "../../lib/run-program.ts";
import { nextTick } from "../../lib/tick.ts";
import { FileCleaner } from "./file-cleaner.ts";
import { isInUse, usersWithProcesses } from "./job-users.ts";
import { ipcStores, tmpfsStore } from "./ram-stores.ts";

const checkMs = 5000;

const runQuery: Run = (argv) => runProgram(argv, { limitMs: 60_000, env: { PATH: slurmCommandPath } });

type RamFilesDeps = {
  removed: (message: string) => void;
  say: (line: string) => void;
  /** When each user's latest `mexec` job started, by `performance.now`. */
  jobStartsMs?: ReadonlyMap<number, number>;
};

/** Applies the limits for users if the image has no systemd. It must finish before mexecd starts. */
export async function applyLimitsWithoutSystemd(root: string): Promise<void> {
  // An agent with another root directory shares its mounts and its kernel with a machine that is not the node.
  if (root === "/" && existsSync(limitsScript) && !existsSync("/run/systemd/system"))
    await runProgram([limitsScript, "no-systemd"]);
}

/** Removes the files with which an absent user has filled a store in RAM, until the signal aborts. */
export async function watchRamFiles(
  root: string,
  { removed, say, jobStartsMs }: RamFilesDeps,
  signal: AbortSignal,
): Promise<void> {
  const cleanup = readJson(join(root, fileCleanupFile)) as FileCleanup | undefined;
  if (cleanup === undefined) return;
  const names = new UserNames();
  const cleaners = [
    ...cleanup.directories.map((directory) => tmpfsStore(join(root, directory))),
    ...ipcStores((path) => readText(join(root, "proc", path)) ?? "", totalmem() / 4),
  ].map(
    (store) =>
      new FileCleaner({
        store,
        keepSeconds: cleanup.keepSeconds,
        presentUsers: () => usersWithProcesses("/"),
        lastJobMs: (uid) => jobStartsMs?.get(uid),
        isInUse: (uid) => isInUse(uid, "/", runQuery),
        userName: (uid) => names.name(uid),
        nowMs: () => performance.now(),
        systemMs: () => Date.now(),
        removed,
      }),
  );
  for (;;) {
    await nextTick(checkMs, signal);
    for (const cleaner of cleaners)
      await cleaner.check().catch((error: unknown) => say(`cannot remove files: ${messageOf(error)}`));
  }
}
