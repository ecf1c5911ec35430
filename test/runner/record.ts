import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Job } from "./plan.ts";
import type { Outcome } from "./schedule.ts";

/** The test files that have passed with one state of the sources, so that an interrupted run can continue. */
export type PassRecord = {
  /** Returns the earlier outcome of a job that has passed. Its times count from the start of the first sitting. */
  outcomeOf: (job: Job) => Outcome | undefined;
  /** The time that the earlier sittings took, up to their last finished job. */
  elapsedMs: number;
  add: (outcome: Outcome) => void;
};

type Entry = Omit<Outcome, "job" | "output"> & { name: string };

/** Returns a digest of the commit, of all uncommitted changes and of the tests' settings. It is undefined outside a git checkout. */
export function sourceDigest(checkout: string, env: NodeJS.ProcessEnv): string | undefined {
  const git = (words: string, input = ""): Buffer =>
    execFileSync("git", words.split(" "), { cwd: checkout, input, maxBuffer: Infinity, stdio: "pipe" });
  const settings = Object.entries(env).filter(([name]) => name.startsWith("PROVISION_"));
  try {
    const untracked = git("ls-files --others --exclude-standard");
    return createHash("sha256")
      .update(git("rev-parse HEAD"))
      .update(git("diff HEAD --binary"))
      .update(untracked)
      .update(git("hash-object --stdin-paths", untracked.toString()))
      .update(settings.map(String).toSorted().join("\n"))
      .digest("hex")
      .slice(0, 16);
  } catch {
    return undefined;
  }
}

/** Opens the record of `digest`. With `restart`, it begins empty. */
export function openRecord(directory: string, digest: string, restart: boolean): PassRecord {
  const file = join(directory, `${digest}.jsonl`);
  if (restart) rmSync(file, { force: true });
  const entries = existsSync(file) ? readFileSync(file, "utf8").split("\n").flatMap(parseEntry) : [];
  const latest = new Map(entries.map((entry) => [entry.name, entry]));
  return {
    elapsedMs: Math.max(0, ...entries.map(({ endMs }) => endMs)),
    outcomeOf: (job) => {
      const entry = latest.get(job.name);
      // An image may have been removed since, and the command that builds it returns at once if it has not.
      return entry?.failed === 0 && job.step !== "images" ? { ...entry, job, output: "" } : undefined;
    },
    add: ({ job, passed, failed, skipped, startMs, endMs }) => {
      const entry: Entry = { name: job.name, passed, failed, skipped, startMs, endMs };
      mkdirSync(directory, { recursive: true });
      // The line starts with a newline, because a power cut may have left the previous one incomplete.
      appendFileSync(file, `\n${JSON.stringify(entry)}`);
    },
  };
}

function parseEntry(line: string): Entry[] {
  try {
    return [JSON.parse(line) as Entry];
  } catch {
    return [];
  }
}
