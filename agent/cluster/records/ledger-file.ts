import { closeSync, openSync, writeSync } from "node:fs";
import { messageOf, orUndefined } from "../../../common/errors.ts";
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
  #lines = 0;
  /** The end of the last line. It is undefined until the file has been replaced, because an earlier line may be incomplete. */
  #end: number | undefined;
  /** The bytes of blank lines after the last one. Later lines overwrite them, and so need no free space. */
  #spareBytes = 0;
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
      if (this.#end === undefined) this.#replace(all);
      else this.#append(this.#end, changed);
      this.#failure = undefined;
    } catch (error) {
      const failure = `cannot save the job records to ${this.#path}: ${messageOf(error)}`;
      if (this.#failure === undefined) this.#say(failure);
      this.#failure = failure;
      this.#end = undefined;
      return;
    }
    if (this.#lines <= 2 * all.size + spareLines) return;
    // The file is complete, so a failure only postpones this.
    this.#lines = all.size;
    orUndefined(() => this.#replace(all));
  }

  /** Returns true if this many bytes can be saved later, even if the file system is full by then. */
  reserve(bytes: number, all: ReadonlyMap<string, Entry>): boolean {
    if (this.#end === undefined && this.#failure === undefined) this.save([], all);
    const end = this.#end;
    if (end === undefined) return false;
    if (this.#spareBytes >= bytes) return true;
    const blank = Buffer.alloc(bytes - this.#spareBytes, "\n");
    this.#spareBytes += orUndefined(() => this.#writeAt(end + this.#spareBytes, blank)) ?? 0;
    return this.#spareBytes >= bytes;
  }

  #replace(all: ReadonlyMap<string, Entry>): void {
    const text = linesOf([{ boot: bootId }, ...all.values()]);
    replaceFile(this.#path, text + "\n".repeat(this.#spareBytes));
    this.#end = Buffer.byteLength(text);
    this.#lines = all.size;
  }

  #append(end: number, changed: readonly Entry[]): void {
    const bytes = Buffer.from(linesOf(changed));
    // After a short write, the next one reports the error.
    for (let done = 0; done < bytes.length;) done += this.#writeAt(end + done, bytes.subarray(done));
    this.#end = end + bytes.length;
    this.#spareBytes = Math.max(0, this.#spareBytes - bytes.length);
    this.#lines += changed.length;
  }

  /** Returns the number of bytes written. */
  #writeAt(position: number, bytes: Uint8Array): number {
    const file = openSync(this.#path, "r+");
    try {
      return writeSync(file, bytes, 0, bytes.length, position);
    } finally {
      closeSync(file);
    }
  }
}
