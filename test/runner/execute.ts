import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { scaled } from "../support/general/time-limit.ts";
import { canHideHead, isolation } from "./machine.ts";
import { type Job, needsRoot } from "./plan.ts";
import { type Counts, nowMs, type Outcome } from "./schedule.ts";

/** The limit ends a job that hangs, so that the run still reports the others. */
const defaultTimeoutMinutes = 45;

const countingReporter = join(import.meta.dirname, "counting-reporter.ts");
const sharedProcess = join(import.meta.dirname, "shared-process.ts");

/** Runs one job in a process of its own and collects its output. Never rejects. */
export async function execute(job: Job, env: NodeJS.ProcessEnv, signal: AbortSignal): Promise<Outcome> {
  const directory = mkdtempSync(join(tmpdir(), "provision-test-"));
  const countsFile = join(directory, "counts");
  const outputFile = join(directory, "output");
  // With --test, Node would start a second process for the file.
  const [program = "", ...args] = job.command ?? [
    ...(needsRoot(job) || canHideHead() ? isolation : []),
    process.execPath,
    ...(job.testSeconds === undefined ? [] : [`--test-timeout=${scaled(job.testSeconds * 1000)}`]),
    "--test-reporter=spec",
    "--test-reporter-destination=stdout",
    `--test-reporter=${countingReporter}`,
    `--test-reporter-destination=${countsFile}`,
    ...(job.files === undefined ? [job.name] : [sharedProcess, ...job.files]),
  ];
  const startMs = nowMs();
  // A file, not a pipe: a process that a test leaves behind would keep a pipe open.
  const descriptor = openSync(outputFile, "a");
  const child = spawn(program, args, {
    env,
    stdio: ["ignore", descriptor, descriptor],
    timeout: scaled((job.timeoutMinutes ?? defaultTimeoutMinutes) * 60_000),
  });
  // A stopped file removes its lab, which makes the running test fail. That failure says nothing about the product.
  let outputBeforeStop: string | undefined;
  const stop = (): void => {
    outputBeforeStop = readFileSync(outputFile, "utf8");
    child.kill();
  };
  signal.addEventListener("abort", stop);
  const problem = await once(child, "exit").then(
    ([code, killedBy]) => (code === 0 ? "" : `exited with ${String(killedBy ?? `status ${code}`)}\n`),
    (error: unknown) => `${String(error)}\n`,
  );
  signal.removeEventListener("abort", stop);
  closeSync(descriptor);
  const succeeded = problem === "";
  const counts =
    job.command === undefined ? readCounts(countsFile) : { passed: Number(succeeded), failed: 0, skipped: 0 };
  // A file that crashed, or has no test, has failed whatever it counted.
  if (counts.failed === 0 && (!succeeded || counts.passed + counts.skipped === 0)) counts.failed = 1;
  const output = (outputBeforeStop ?? readFileSync(outputFile, "utf8")) + problem;
  rmSync(directory, { recursive: true });
  return { job, ...counts, startMs, endMs: nowMs(), output };
}

function readCounts(file: string): Counts {
  const text = existsSync(file) ? readFileSync(file, "utf8") : "";
  const [passed = 0, failed = 0, skipped = 0] = text.split(" ").map(Number);
  return { passed, failed, skipped };
}
