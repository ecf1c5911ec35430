import assert from "node:assert/strict";
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from "node:fs";
import { constants, hostname } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { orUndefined } from "../../../common/errors.ts";
import type { RecordedJob } from "../../../common/job-records.ts";
import type { ClusterRack } from "../cluster/cluster-rack.ts";
import { scaled } from "../general/time-limit.ts";
import { until } from "../general/until.ts";
import { outcomeOf } from "./job-outcomes.ts";
import { programs, type SmallScript } from "./small-scripts.ts";

/** The job is submitted on n001. `helper` is the expected fate of what the script leaves behind. */
type Placement = { node: string; isDetached: boolean; helper?: "runs on" | "is awaited" | "is killed" };

/** All that a user can see of a job, without its ID and its node. `messages` has the lines of `mexec` itself. */
export type Observation = Awaited<ReturnType<typeof observe>>;

const user = { uid: 64_001, gid: 64_001 };

/** This exceeds the 5 s for which a node tolerates the background work of an attached job. */
const lingerMs = 6500;

export function installPrograms({ shared }: ClusterRack): void {
  for (const [name, text] of Object.entries(programs))
    writeFileSync(join(shared, name), text, { mode: 0o755 });
}

/** Runs a script as a job in a directory of its own, and returns its results when all of its processes have ended. */
export async function observe(cluster: ClusterRack, script: SmallScript, placement: Placement) {
  const directory = mkdtempSync(join(cluster.shared, "run-"));
  chownSync(directory, user.uid, user.gid);
  const text = `#!/bin/sh\necho "$MEXEC_JOB" >id\n${script.text}\n`;
  writeFileSync(join(directory, "script"), text, { mode: 0o755 });
  try {
    return await runScript({ cluster, script, directory, ...placement });
  } finally {
    for (const pid of processesIn(directory)) orUndefined(() => process.kill(pid, "SIGKILL"));
  }
}

type Run = Placement & { cluster: ClusterRack; script: SmallScript; directory: string };

async function runScript(run: Run) {
  const { cluster, directory, node, isDetached, helper } = run;
  const read = (name: string): string => orUndefined(() => readFileSync(join(directory, name), "utf8")) ?? "";
  const client = start(cluster, submission(run));
  await until("the job starts", () => read("id").endsWith("\n"));
  const id = read("id").trim();
  const release = (): void => writeFileSync(join(cluster.shared, `${id}.go`), "");
  await sendSignals(run, id, client.pid);

  const ended = () => until("the end of the job's processes", () => processesIn(directory).length === 0, 20);
  // A process that survives would keep the client's pipes open.
  if (helper === undefined) await ended();
  if (!isDetached) await client;
  const waiter = start(cluster, ["mps", "--wait", "--json", id]);
  if (helper === "is awaited") {
    assert.equal(await Promise.race([waiter, sleep(lingerMs)]), undefined, "the job must outlast its helper");
    release();
  }
  const [submitted, waited] = await Promise.all([client, waiter]);
  if (helper === "runs on") await sleep(lingerMs).then(release);
  await ended();

  const [record] = JSON.parse(waited.stdout) as RecordedJob[];
  assert.deepEqual(record.nodes, [node]);
  const masked = (text: string): string =>
    text
      .replaceAll(`mexec: ${hostname()}: `, "mexec: ")
      .replaceAll(id, "JOB")
      .replaceAll(node, "NODE")
      .replaceAll(directory, "DIRECTORY");
  const errors = masked(submitted.stderr + read("output")).split(/(?<=\n)/);
  const { messages = [], others = [] } = Object.groupBy(errors, (line) =>
    line.startsWith("mexec: ") ? "messages" : "others",
  );
  return {
    status: statusOf(isDetached ? waited : submitted),
    statusOfWait: statusOf(waited) === statusOf(isDetached ? waited : submitted) ? "same" : statusOf(waited),
    output: [masked(submitted.stdout), others.join("")],
    messages,
    files: filesIn(directory),
    record: {
      outcome: outcomeOf(record),
      reason: record.reason && masked(record.reason),
      origin: [record.uid, record.home, masked(record.directory), ...record.command],
      hasTimes: record.submittedAtMs <= record.startedAtMs && record.startedAtMs <= record.endedAtMs,
    },
  };
}

function submission({ script, directory, node, isDetached }: Run): string[] {
  const mexec = [
    ["mexec", "--now", "--chdir", directory, "--nodes", node],
    isDetached ? ["--detach", "--output", "output"] : [],
    script.timesOut ? ["--timeout", `${scaled(3)}s`] : [],
    "./script",
  ].flat();
  return isDetached || script.around === undefined ? mexec : ["bash", "-c", script.around, "bash", ...mexec];
}

function start(cluster: ClusterRack, [file, ...args]: readonly string[]) {
  return execa(file, args, {
    ...user,
    cwd: cluster.shared,
    env: { ...cluster.command(1, "mexec").env, PATH: `${cluster.place}:/usr/bin:/bin` },
    extendEnv: false,
    reject: false,
    stdin: "ignore",
    stripFinalNewline: false,
    timeout: scaled(40_000),
    killSignal: "SIGKILL",
  });
}

async function sendSignals({ cluster, script, directory, isDetached }: Run, id: string, mexecPid: number) {
  const { solvers = [], kills = [], signals = [] } = script;
  await until("the solvers", () => solvers.every((name) => existsSync(join(directory, `${name}.ready`))));
  if (!isDetached) for (const signal of signals) process.kill(mexecPid, signal);
  for (const signal of isDetached ? [...kills, ...signals.map((name) => name.slice(3))] : kills) {
    const { failed, stderr } = await start(cluster, ["mkill", `-${signal}`, id]);
    assert.ok(!failed, stderr);
    if (signal === "STOP")
      await until("the pause of all solvers", () => pausedSolvers(directory) === solvers.length, 20);
  }
}

const statusOf = ({ exitCode, signal }: { exitCode?: number; signal?: string }): number =>
  exitCode ?? 128 + constants.signals[signal];

/** Returns the processes that work in a directory. */
function processesIn(directory: string): number[] {
  return readdirSync("/proc")
    .filter(
      (name) => /^\d+$/.test(name) && orUndefined(() => readlinkSync(`/proc/${name}/cwd`)) === directory,
    )
    .map(Number);
}

function pausedSolvers(directory: string): number {
  const statOf = (pid: number): string => orUndefined(() => readFileSync(`/proc/${pid}/stat`, "utf8")) ?? "";
  return processesIn(directory).filter((pid) => statOf(pid).includes("(solver) T")).length;
}

function filesIn(directory: string): Record<string, { content: string; mode: string; uid: number }> {
  const names = readdirSync(directory).filter((name) => !["id", "script", "output"].includes(name));
  return Object.fromEntries(
    names.map((name) => {
      const { mode, uid } = lstatSync(join(directory, name));
      return [name, { content: readFileSync(join(directory, name), "utf8"), mode: mode.toString(8), uid }];
    }),
  );
}
