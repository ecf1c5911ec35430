import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../general/until.ts";
import type { CampaignRack } from "./rack.ts";
import type { Variant } from "./workload.ts";

export type Result = { status: number | string; stdout: string; stderr: string };

let runs = 0;

/** Starts a workload in a directory of its own. `prefix` stands before its command. */
function startRun(rack: CampaignRack, variant: Variant, input: readonly string[], prefix: readonly string[]) {
  const { directory, argv } = rack.login(`run-${(runs += 1)}`);
  writeFileSync(join(directory, "work.sh"), variant.script);
  const [program = "", ...rest] = [...argv, ...prefix, "bash", "-e", "work.sh", ...(variant.arguments ?? [])];
  const child = spawn(program, rest);
  const output = { stdout: "", stderr: "" };
  child.stdout.setEncoding("latin1").on("data", (text: string) => (output.stdout += text));
  child.stderr.setEncoding("latin1").on("data", (text: string) => (output.stderr += text));
  // A job that has died shows in its result.
  child.stdin.on("error", () => undefined);
  const closed = once(child, "close");
  const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const slices = [...input];
  return {
    directory,
    output,
    hasEnded,
    /** Sends the next slice of the input. The last one is held back, so that the program is still at work during every move. */
    feed(): void {
      if (slices.length > 1) child.stdin.write(slices.shift() ?? "");
    },
    async finish(): Promise<Result> {
      child.stdin.end(slices.join(""));
      await until("the job ends", hasEnded, 120).catch(() => child.kill("SIGKILL"));
      const [status, signal] = await closed;
      const stderr = output.stderr.replaceAll(/mexec: (?:running on|.*\bmoved\b).*\n/g, "");
      return { status: signal ?? status, stdout: output.stdout, stderr };
    },
  };
}

/** Runs a workload on the home node without Provision. */
export async function runPlainly(
  rack: CampaignRack,
  variant: Variant,
  input: readonly string[],
): Promise<Result> {
  const result = await startRun(rack, variant, input, []).finish();
  assert.ok(
    result.status === 0 && result.stdout !== "",
    `${variant.name} fails by itself: ${summaryOf(result)}`,
  );
  return result;
}

/**
 * Adds a process to the job that works while the file `busy` exists, since the balancer leaves idle jobs alone. It works for only a quarter
 * of the time, as on a crowded node. If it had the whole core, the balancer would rightly take all of the node's load for the job's own.
 */
const withSpinner = [
  "bash",
  "-c",
  `(until [ -e busy ]; do sleep 0.5; done
    while [ -e busy ]; do
      end=$((\${EPOCHREALTIME/./} + 100000)); while ((\${EPOCHREALTIME/./} < end)); do :; done; sleep 0.3
    done) >/dev/null 2>&1 & "$@"; status=$?; kill $! 2>/dev/null; exit $status`,
  "bash",
];

export type Placement = { node: string | undefined; canBeBusy: boolean };

/** Starts a workload with `mexec --migratable`, and resolves when it runs. */
export async function startJob(
  rack: CampaignRack,
  variant: Variant,
  input: readonly string[],
  { node, canBeBusy }: Placement,
) {
  const mexec = [rack.mexec, "--verbose", "--migratable", ...(node === undefined ? [] : ["-n", node])];
  const run = startRun(rack, variant, input, canBeBusy ? [...mexec, ...withSpinner] : mexec);
  const started = /^mexec: running on \S+ as job (\S+)\n/m;
  await until(`${variant.name} starts`, () => started.test(run.output.stderr) || run.hasEnded());
  const [, id = ""] = started.exec(run.output.stderr) ?? assert.fail(run.output.stderr);
  // The lines before this one are about the placement.
  run.output.stderr = run.output.stderr.replace(/^(?:mexec: .*\n)+/, "");
  return { ...run, id, variant, canBeBusy };
}

export type Job = Awaited<ReturnType<typeof startJob>>;

export function summaryOf({ status, stdout, stderr }: Result): string {
  const digest = createHash("sha256").update(stdout).digest("hex").slice(0, 8);
  const output = `${stdout.length} bytes (${digest}) that end with ${JSON.stringify(stdout.slice(-160))}`;
  return `status ${status}, ${output}, errors ${JSON.stringify(stderr.slice(-600))}`;
}
