import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { frame } from "../local/frames.ts";
import { decodeJobs, type JobList } from "./jobs-page.ts";
import { decodeSample, isRecord, type Sample } from "./sample.ts";

/** A sample as it is drawn, and as it came. */
export type Fresh = { sample: Sample; raw: Readonly<Record<string, unknown>> };

/** Where samples come from. */
export type Source = {
  /** Calls one of the two for as long as it is open; `lost` with the reason why there are none at the moment. */
  follow: (got: (fresh: Fresh) => void, lost: (reason: string) => void) => void;
  /** Never rejects. */
  jobsOf: (node: { id: number; name: string }) => Promise<JobList>;
  /** True where samples are of another time: they do not age while one looks at them. */
  recorded: boolean;
  close: () => void;
};

/** u32 length of the payload, u8 type, payload; little-endian. */
const headerBytes = 5;
/** Of one frame: 65,536 members fit. */
const frameLimit = 64 << 20;

const reconnectMs = 1000;
/** Longer than an agent with all processors against it takes to answer. */
const answerLimitMs = 5000;

/** The agent of this machine, by its local socket. */
export class AgentSource implements Source {
  readonly recorded = false;
  readonly #path: string;
  #closed = false;
  #socket: Socket | undefined;
  #retry: NodeJS.Timeout | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  follow(got: (fresh: Fresh) => void, lost: (reason: string) => void): void {
    const again = (reason: string): void => {
      if (this.#closed) return;
      lost(reason);
      clearTimeout(this.#retry);
      this.#retry = setTimeout(() => this.follow(got, lost), reconnectMs);
    };
    let heard = false;
    this.#socket = ask(
      this.#path,
      { kind: "load", requestRates: true },
      {
        text: (text) => {
          heard = true;
          got(readSample(text));
        },
        end: (problem) =>
          again(
            problem ?? (heard ? "the local agent has stopped" : `the agent at ${this.#path} did not respond`),
          ),
      },
    );
  }

  async jobsOf({ id, name }: { id: number; name: string }): Promise<JobList> {
    const { promise, resolve } = Promise.withResolvers<JobList>();
    const parts: string[] = [];
    const limit = setTimeout(() => socket.destroy(new Error("the agent did not respond")), answerLimitMs);
    const socket = ask(
      this.#path,
      { kind: "jobs", nodes: name, all: true, json: true },
      {
        text: (text) => void parts.push(text),
        end: (problem) => {
          clearTimeout(limit);
          resolve(listOf(id, parts.join(""), problem));
        },
      },
    );
    return promise;
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#retry);
    this.#socket?.destroy();
  }
}

function listOf(node: number, text: string, problem: string | undefined): JobList {
  if (problem !== undefined) return { node, jobs: [], problem };
  try {
    return { node, jobs: decodeJobs(JSON.parse(text)) };
  } catch (error) {
    return { node, jobs: [], problem: `invalid job list from the agent: ${messageOf(error)}` };
  }
}

type Heard = { text: (text: string) => void; end: (problem: string | undefined) => void };

/** Sends one question; `end` is called once, whatever happens. What a listener throws ends it too. */
function ask(path: string, request: object, heard: Heard): Socket {
  const socket = connect(path);
  let unread = Buffer.alloc(0);
  let problem: string | undefined;
  const payload = Buffer.from(JSON.stringify(request));
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(payload.length);
  header.writeUInt8(frame.request, 4);
  socket.write(Buffer.concat([header, payload]));
  socket.on("data", (chunk: Buffer) => {
    try {
      unread = Buffer.concat([unread, chunk]);
      while (unread.length >= headerBytes) {
        const length = unread.readUInt32LE();
        if (length > frameLimit) throw new Error(`frame from the agent is too large: ${length} bytes`);
        if (unread.length < headerBytes + length) break;
        const type = unread.readUInt8(4);
        const text = unread.toString("utf8", headerBytes, headerBytes + length);
        unread = unread.subarray(headerBytes + length);
        if (type === frame.text) heard.text(text);
        // "mps: no answer from n003", after a list without that node's.
        else if (type === frame.note) problem = text.replace(/^mps: /, "").trimEnd();
        else if (type === frame.error) throw new Error(text);
        else if (type === frame.done) socket.end();
      }
    } catch (error) {
      problem = messageOf(error);
      socket.destroy();
    }
  });
  socket.on("error", (error) => (problem ??= connectProblem(path, error)));
  socket.on("close", () => heard.end(problem));
  return socket;
}

function connectProblem(path: string, error: NodeJS.ErrnoException): string {
  switch (error.code) {
    case "ENOENT":
    case "ECONNREFUSED":
      return `no agent is running on this machine (${path})`;
    case "EACCES":
      return `permission denied on the agent's socket (${path})`;
    default:
      return error.message;
  }
}

/** What `mon --json` wrote, one sample after the other, one at each interval; stays at the last one. */
export class Recording implements Source {
  readonly recorded = true;
  readonly #samples: readonly Fresh[];
  readonly #intervalMs: number;
  #timer: NodeJS.Timeout | undefined;

  /** @throws Error with file and line */
  constructor(file: string, intervalMs: number) {
    const lines = readFileSync(file, "utf8").split("\n");
    this.#samples = lines.flatMap((line, index) => {
      if (line.trim() === "") return [];
      try {
        return [readSample(line)];
      } catch (error) {
        throw new Error(`${file}:${index + 1}: ${messageOf(error)}`, { cause: error });
      }
    });
    if (this.#samples.length === 0) throw new Error(`${file}: the file contains no samples`);
    this.#intervalMs = intervalMs;
  }

  follow(got: (fresh: Fresh) => void, lost: (reason: string) => void): void {
    let next = 0;
    const step = (): void => {
      const fresh = this.#samples[next++];
      if (fresh !== undefined) got(fresh);
      if (next >= this.#samples.length) {
        clearInterval(this.#timer);
        lost("end of recording");
      }
    };
    this.#timer = setInterval(step, this.#intervalMs);
    step();
  }

  async jobsOf({ id }: { id: number }): Promise<JobList> {
    return { node: id, jobs: [], problem: "recordings do not include jobs" };
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

function readSample(text: string): Fresh {
  const raw: unknown = JSON.parse(text);
  return { sample: decodeSample(raw), raw: isRecord(raw) ? raw : {} };
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
