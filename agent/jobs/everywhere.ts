import { foldOutputs, OutputCollector } from "../../common/fold-outputs.ts";
import { decodeExit, frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { orRefused } from "./client.ts";
import type { JobHome, Placer } from "./home.ts";
import type { JobPort, JobWords } from "./sending.ts";
import type { RunRequest } from "./run-request.ts";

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
  /** What may still be kept of all nodes, in bytes. */
  room: { left: number };
};

/** The same command on every one of these nodes; what they say is shown when the last has ended. */
export async function runEverywhere(
  home: JobHome,
  place: Placer,
  connection: LocalConnection,
  { request, names, job }: { request: RunRequest; names: readonly string[]; job: JobWords },
): Promise<void> {
  const controller = new AbortController();
  const ports = new Set<JobPort>();
  const directory = { path: job.spec.directory, required: false };
  const room = { left: totalLimit };
  connection.onClose = () => {
    controller.abort();
    for (const port of ports) port.kill();
  };
  connection.onFrame = (type, payload) => {
    if (type === frame.signal) for (const port of ports) port.send(type, payload);
  };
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
    const wanted = {
      cores: request.cores,
      nodes: [name],
      architecture: request.architecture ?? "any",
      best: true,
      uid: job.owner.uid,
      home: "allow",
    } as const;
    const where = await place(wanted, { signal: controller.signal, directory });
    if (where.kind === "nowhere") {
      said.errors.add(Buffer.from(`mexec: ${where.message}\n`));
      return said;
    }
    const { promise, resolve } = Promise.withResolvers<Said>();
    // A job at home says that it has started before it is there.
    const running: { port?: JobPort | undefined } = {};
    running.port = await home.start(where, job, {
      frame: (type, payload) => {
        if (keep(said, type, payload, running.port)) resolve(said);
      },
      lost: (message) => {
        said.errors.add(Buffer.from(`mexec: ${message}\n`));
        resolve(said);
      },
    });
    if (running.port !== undefined) {
      ports.add(running.port);
      if (controller.signal.aborted) running.port.kill();
    }
    return await promise;
  };
  const { signal } = controller;
  const all = await orRefused(Promise.all(names.map(one)), { connection, signal });
  if (all === undefined) return;
  connection.send(frame.text, foldOutputs(all.map(({ name, out }) => out.outputOf(name))));
  connection.send(frame.note, foldOutputs(all.map(({ name, errors }) => errors.outputOf(name))));
  connection.send(frame.done, Uint8Array.of(Math.max(0, ...all.map(({ status }) => status))));
  connection.hangUp();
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
    return true;
  } else if (type === frame.exit) {
    const { ended } = decodeExit(Buffer.from(payload));
    said.status = ended.by === "status" ? ended.status : 128 + ended.signal;
    if (said.isCut) {
      const mebibytes = Number((said.bytes / 2 ** 20).toFixed(1));
      said.errors.add(Buffer.from(`mexec: output truncated after ${mebibytes} MiB\n`));
      said.status = 255;
    }
    return true;
  }
  return false;
}
