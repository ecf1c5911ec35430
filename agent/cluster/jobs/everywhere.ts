import { foldNames } from "../../../common/fold-names.ts";
import { foldOutputs, OutputCollector } from "../../../common/fold-outputs.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { decodeExit, frame } from "../local/frames.ts";
import type { JobEnd } from "../records/ledger.ts";
import { type Client, finish, releasePlace, refuseOnFailure, placementRequest } from "./client.ts";
import type { JobHome } from "./home.ts";
import { signalName } from "./job-end.ts";
import type { JobState } from "./job-state.ts";
import { localeWarning } from "./locales.ts";
import type { Placer } from "./placer.ts";
import { answerQuestion, forecastOf } from "./question.ts";
import type { JobListener, JobPort } from "./job-port.ts";
import type { JobWords, Place } from "./sending.ts";
import { hasAnyRun } from "./run-machine.ts";
import type { RunRequest } from "./run-request.ts";
import type { Selection } from "./selection.ts";

/** Of one node's output no more is kept, in bytes. */
const outputLimit = 4 << 20;

/** Nor of all nodes' together: it becomes one text. */
const totalLimit = 64 << 20;

type Said = {
  name: string;
  out: OutputCollector;
  errors: OutputCollector;
  bytes: number;
  isCut: boolean;
  status: number;
  /** How the command failed on this node; absent if it succeeded. */
  failure?: string;
  /** What may still be kept of all nodes, in bytes. */
  room: { left: number };
};

/** The same command on every one of these nodes; what they say is shown when the last has ended. */
export async function runEverywhere(
  home: JobHome,
  place: Placer,
  { connection, signal }: Client,
  { request, selection, job }: { request: RunRequest; selection: Selection; job: JobWords },
): Promise<void> {
  const { submitted, timeoutMs } = job;
  const ports = new Set<JobPort>();
  const directory = { path: job.spec.directory, required: false };
  const room = { left: totalLimit };
  const otherLocales: { difference: string; node: string }[] = [];
  const warn = (difference: string, node: string): void => void otherLocales.push({ difference, node });
  const locales = request.locales && { locales: { ...request.locales, warn } };
  signal.addEventListener("abort", () => {
    for (const port of ports) port.kill();
  });
  connection.onFrame = (type, payload) => {
    if (type === frame.signal) for (const port of ports) port.send(type, payload);
  };
  const placeOn = (name: string): Promise<Place> =>
    place(placementRequest({ ...request, ...locales, best: true }, [name], job.owner.uid), {
      signal,
      directory,
    });
  if (request.why) {
    const forecasts = (selection.names ?? []).map(async (name) => {
      const where = await placeOn(name);
      releasePlace(where);
      return { ...forecastOf(where, name, request), node: name };
    });
    const all = await refuseOnFailure(Promise.all(forecasts), { connection, signal });
    const down = (selection.down ?? []).map((node) => ({
      action: "fail" as const,
      node,
      explanation: [`the job would fail: ${node} is down or unreachable`],
    }));
    if (all !== undefined) answerQuestion(connection, request, [...all, ...down]);
    return;
  }
  const one = async (name: string): Promise<Said> => {
    const said: Said = {
      name,
      out: new OutputCollector(),
      errors: new OutputCollector(),
      bytes: 0,
      isCut: false,
      status: 255,
      room,
    };
    const where = await placeOn(name);
    if (where.kind === "nowhere") {
      said.errors.add(Buffer.from(`mexec: ${where.message}\n`));
      said.failure = "skipped";
      submitted.dispatch({
        kind: "nowhere",
        node: name,
        reason: where.message,
        isAway: false,
        nowMs: bootClockMs(),
      });
      return said;
    }
    if (signal.aborted || !submitted.depart(name, where.kind === "node" ? where.reservation : 0)) {
      releasePlace(where);
      return said;
    }
    const { promise, resolve } = Promise.withResolvers<Said>();
    // A job at home says that it has started before it is there.
    const running: { port?: JobPort | undefined } = {};
    const start = (listener: JobListener): Promise<JobPort | undefined> => home.start(where, job, listener);
    const run = { node: name, start, timeoutMs, tty: job.spec.tty, isLastTry: true, retries: false };
    running.port = await submitted.runs.follow(run, {
      frame: (type, payload) => {
        if (keep(said, type, payload, running.port)) resolve(said);
      },
      lost: ({ message }) => {
        said.errors.add(Buffer.from(`mexec: ${message}\n`));
        said.failure = "lost the job";
        resolve(said);
      },
    });
    if (running.port !== undefined) {
      ports.add(running.port);
      if (signal.aborted) running.port.kill();
    }
    return await promise;
  };
  submitted.dispatch({ kind: "spread", nodes: selection.names ?? [] });
  const all = await refuseOnFailure(Promise.all((selection.names ?? []).map(one)), { connection, signal });
  if (all === undefined) return;
  connection.send(frame.text, foldOutputs(all.map(({ name, out }) => out.outputOf(name))));
  const down = (selection.down ?? []).map((name) => ({
    name,
    status: 255,
    failure: "skipped: down or unreachable",
  }));
  const results = [...all, ...down];
  const errors = foldOutputs(all.map(({ name, errors }) => errors.outputOf(name)));
  for (const [difference, nodes] of Map.groupBy(otherLocales, (each) => each.difference))
    connection.send(frame.warning, localeWarning(difference, foldNames(nodes.map(({ node }) => node))));
  connection.send(frame.note, `${errors}${summaryOf(results)}`);
  const status = Math.max(0, ...results.map((each) => each.status));
  submitted.dispatch({ kind: "finished", end: wholeEnd(submitted.state, status, results) });
  connection.send(frame.done, Uint8Array.of(status));
  finish(connection, submitted);
}

/** Returns one line for each kind of failure, with the nodes that had it. */
function summaryOf(results: readonly Pick<Said, "name" | "failure">[]): string {
  return [...Map.groupBy(results, ({ failure }) => failure)]
    .filter(([failure]) => failure !== undefined)
    .map(([failure, nodes]) => `mexec: ${foldNames(nodes.map(({ name }) => name))}: ${failure}\n`)
    .join("");
}

/** A failure on any node is that of the whole job. Its status is the one with which mexec exits. */
function wholeEnd(
  state: JobState,
  status: number,
  results: readonly Pick<Said, "name" | "failure">[],
): JobEnd {
  const reason = summaryOf(results).replaceAll("mexec: ", "").trim().replaceAll("\n", "; ");
  const explained = reason === "" ? {} : { reason };
  const runs = state.is === "all" ? state.runs : [];
  const ends = runs.flatMap((run) => (run.is === "ended" ? run.end : []));
  const unusual = ends.findLast(({ outcome }) => outcome !== "exited" && outcome !== "not-started");
  const outcome = hasAnyRun(runs) ? "exited" : "not-started";
  return { ...(unusual ?? { outcome, status }), ...spanOf(ends), ...explained };
}

/** Returns the first start and the last end, as the nodes have reported them. A run that has not exited has no times. */
function spanOf(ends: readonly JobEnd[]): Pick<JobEnd, "startedAtMs" | "endedAtMs"> {
  const nowMs = bootClockMs();
  return {
    startedAtMs: Math.min(nowMs, ...ends.map(({ startedAtMs = nowMs }) => startedAtMs)),
    endedAtMs: Math.max(0, ...ends.map(({ endedAtMs = nowMs }) => endedAtMs)),
  };
}

/** True when it was the last. */
function keep(said: Said, type: number, payload: Uint8Array, port: JobPort | undefined): boolean {
  if (type === frame.stdout || type === frame.stderr) {
    const output = type === frame.stdout ? said.out : said.errors;
    const kept = output.add(payload, Math.min(outputLimit - said.bytes, said.room.left));
    said.bytes += kept;
    said.room.left -= kept;
    said.isCut ||= kept < payload.length;
    const granted = Buffer.alloc(5);
    granted[0] = type === frame.stdout ? 1 : 2;
    granted.writeUInt32LE(payload.length, 1);
    port?.send(frame.grant, granted);
  } else if (type === frame.error) {
    said.errors.add(Buffer.from(`mexec: ${Buffer.from(payload).toString()}\n`));
    said.failure = "could not start the command";
    return true;
  } else if (type === frame.exit) {
    const { ended } = decodeExit(Buffer.from(payload));
    said.status = ended.by === "status" ? ended.status : 128 + ended.signal;
    if (ended.by === "signal") said.failure = `killed by ${signalName(ended.signal)}`;
    else if (ended.status !== 0) said.failure = `exited with status ${ended.status}`;
    if (said.isCut) {
      const mebibytes = Number((said.bytes / 2 ** 20).toFixed(1));
      said.errors.add(Buffer.from(`mexec: output truncated after ${mebibytes} MiB\n`));
      said.status = 255;
    }
    return true;
  }
  return false;
}
