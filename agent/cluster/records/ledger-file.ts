import { appendFileSync } from "node:fs";
import { messageOf } from "../../../common/errors.ts";
import type { JobReport } from "../../../common/job-records.ts";
import { replaceFile } from "../../lib/files.ts";
import { bootId, linesOf, readLines } from "./boot-lines.ts";

/** A job in the ledger. Its times are those of `bootClockMs`. */
export type Entry = {
  job: JobReport;
  /** True if the head has this state of the job. */
  isSent: boolean;
  /** A restarted agent uses this value to find a detached job in mexecd again. */
  resume?: unknown;
  /** The state of a job that was submitted here (jobs/stored-state.ts). */
  submitted?: unknown;
  /** The session that has submitted a detached job, until `mps --wait` has returned its result. */
  session?: number | undefined;
  /** True if `mps --wait` has returned the result to another session. */
  isReported?: boolean | undefined;
};

/** The file is rewritten when it has this many outdated lines more than current ones. */
const spareLines = 1000;

/** Keeps the ledger through a restart of the agent, as one line for each change. The file is in RAM, and is valid for one boot. */
export class LedgerFile {
  readonly #path: string;
  readonly #say: (line: string) => void;
  readonly #loaded: Entry[];
  /** The first write replaces the file, because its last line may be incomplete. */
  #lines = Infinity;
  #failure: string | undefined;

  constructor(path: string, say: (line: string) => void) {
    this.#path = path;
    this.#say = say;
    this.#loaded = readLines(path).slice(1) as Entry[];
  }

  /** Returns why the last write has failed, if it has. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Returns the lines that the previous agent has written, once. A later line replaces an earlier one of the same job. */
  load(): Entry[] {
    return this.#loaded.splice(0);
  }

  /** Never throws: the ledger keeps working in memory while its file system is full. */
  save(changed: readonly Entry[], all: ReadonlyMap<string, Entry>): void {
    try {
      this.#lines += changed.length;
      if (this.#lines <= 2 * all.size + spareLines)
        appendFileSync(this.#path, linesOf(changed), { mode: 0o600 });
      else {
        replaceFile(this.#path, linesOf([{ boot: bootId }, ...all.values()]));
        this.#lines = all.size;
      }
      this.#failure = undefined;
    } catch (error) {
      const failure = `cannot save the job records to ${this.#path}: ${messageOf(error)}`;
      if (this.#failure === undefined) this.#say(failure);
      this.#failure = failure;
      this.#lines = Infinity;
    }
  }
}
