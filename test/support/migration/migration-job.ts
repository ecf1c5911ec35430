import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { type ChildProcess, spawn } from "node:child_process";
import { execa } from "execa";
import { until } from "../general/until.ts";

/** The user of the jobs; within the UID range of both a lab and a cluster rack. */
export const jobUser = { uid: 60_000, gid: 60_000 };

/** Compiles migration-job.c into `directory`, and returns the program. */
export async function compileMigrationJob(directory: string): Promise<string> {
  const program = join(directory, "migration-job");
  await execa("cc", ["-O2", "-static", "-o", program, join(import.meta.dirname, "../migration-job.c")]);
  return program;
}

/** Asserts that `output` is what migration-job prints when it is not moved. `size`: its first two arguments. */
export async function assertUnmovedOutput(
  program: string,
  size: readonly string[],
  output: string,
): Promise<void> {
  const lines = output.split("\n").length - 1;
  assert.ok(lines > 0, "the job printed nothing");
  const { stdout } = await execa(program, [...size, `${lines}`], { reject: false, stripFinalNewline: false });
  assert.ok(
    output === stdout,
    `the output differs from that of an unmoved run; it ends with ${output.slice(-200)}`,
  );
}

export type Mexec = { file: string; env: Record<string, string>; user: typeof jobUser };

const running = new Set<ChildProcess>();

/** Kills the jobs that a failed test has left, so that they do not disturb the next. */
export function killMigratables(): void {
  for (const child of running) child.kill("SIGKILL");
  running.clear();
}

/** Starts `mexec --migratable`, and resolves when the job has started. Standard input is a pipe. */
export async function startMigratable(mexec: Mexec, cwd: string, argv: readonly string[]) {
  const child = spawn(mexec.file, ["--verbose", "--migratable", ...argv], {
    env: mexec.env,
    cwd,
    ...mexec.user,
  });
  running.add(child);
  const chunks: Buffer[] = [];
  let stderr = "";
  child.stdout.on("data", (chunk: Buffer) => chunks.push(chunk));
  child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text));
  child.stdin.on("error", () => undefined);
  const ended = once(child, "close").then(([status, signal]) => (signal ?? status) as number | string);
  const started = /^mexec: running on (\S+) as job (\S+)\n/m;
  const moved = /^mexec: job \S+ moved from (\S+ to \S+)\n/gm;
  await until("the job starts", () => started.test(stderr) || child.exitCode !== null);
  const [, node = "", id = ""] = started.exec(stderr) ?? assert.fail(stderr);
  const bytes = (): Buffer => Buffer.concat(chunks);
  return {
    id,
    node,
    child,
    /** Resolves with the exit status, or the name of the signal. */
    ended,
    bytes,
    stdout: (): string => bytes().toString(),
    stderr: (): string => stderr.replace(started, "").replaceAll(moved, ""),
    /** Returns the moves that mexec has printed, such as "n001 to n002". */
    moves: (): string[] => [...stderr.matchAll(moved)].map(([, move = ""]) => move),
    printed: (text: string): Promise<void> => until(`the job prints ${text}`, () => bytes().includes(text)),
    /** Resolves when more output has arrived. */
    progresses: (): Promise<void> => {
      const before = chunks.length;
      return until("the job prints more", () => chunks.length > before + 1);
    },
  };
}

export type MigratableJob = Awaited<ReturnType<typeof startMigratable>>;
