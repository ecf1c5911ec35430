import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { messageOf } from "../../common/errors.ts";
import { ask, isRecord } from "../local/client.ts";
import { type JobList, listJobs } from "../local/job-list.ts";
import { decodeSample, type Sample } from "./sample.ts";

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

const reconnectMs = 1000;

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

  jobsOf(node: { id: number; name: string }): Promise<JobList> {
    return listJobs(this.#path, node);
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#retry);
    this.#socket?.destroy();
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
