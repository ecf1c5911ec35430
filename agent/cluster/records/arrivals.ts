import { appendFileSync, rmSync } from "node:fs";
import { orUndefined } from "../../../common/errors.ts";
import { replaceFile } from "../../lib/files.ts";
import { bootId, linesOf, readLines } from "./boot-lines.ts";

/** The list is complete for the jobs that have arrived after `sinceMs`. */
type Header = { boot: string | undefined; sinceMs: number };

/** The key of a job's record, and the time of its arrival. */
type Line = [string, number];

/** The list is cut to this length when it has twice as many jobs. */
const retained = 10_000;

/**
 * Lists the detached jobs that other machines have sent to this one. A job is listed before its process exists, so one that is
 * not listed has not run here. The file is in RAM, and is valid for one boot.
 */
export class Arrivals {
  readonly #path: string;
  readonly #nowMs: () => number;
  readonly #starting = new Set<string>();
  #times: Map<string, number>;
  #sinceMs: number;
  #isSaved = false;

  constructor(path: string, nowMs: () => number) {
    const [header, ...lines] = readLines(path) as [Header?, ...Line[]];
    this.#path = path;
    this.#nowMs = nowMs;
    this.#times = new Map(lines);
    this.#sinceMs = header?.sinceMs ?? nowMs();
    this.#save(undefined);
  }

  /** Returns for how long no job has arrived without being listed. */
  get completeForMs(): number {
    return this.#nowMs() - this.#sinceMs;
  }

  get startingCount(): number {
    return this.#starting.size;
  }

  has(key: string): boolean {
    return this.#times.has(key);
  }

  isStarting(key: string): boolean {
    return this.#starting.has(key);
  }

  /** Lists a job that is about to start. */
  admit(key: string): void {
    const line: Line = [key, this.#nowMs()];
    this.#times.set(...line);
    this.#starting.add(key);
    if (this.#times.size > 2 * retained) this.#trim();
    this.#save(line);
  }

  /** Records the result of a job's start. One that has not run may be sent again. */
  settle(key: string, mayHaveRun: boolean): void {
    if (!this.#starting.delete(key) || mayHaveRun) return;
    this.#times.delete(key);
    this.#isSaved = false;
  }

  #trim(): void {
    const lines = [...this.#times];
    this.#sinceMs = lines.at(-retained - 1)?.[1] ?? this.#sinceMs;
    this.#times = new Map(lines.slice(-retained));
    this.#isSaved = false;
  }

  #save(added: Line | undefined): void {
    const header: Header = { boot: bootId, sinceMs: this.#sinceMs };
    try {
      if (this.#isSaved && added !== undefined) appendFileSync(this.#path, linesOf([added]));
      else replaceFile(this.#path, linesOf([header, ...this.#times]));
      this.#isSaved = true;
    } catch {
      // The ledger has its own space for the job. Without this file, the next agent vouches only for its own time.
      orUndefined(() => rmSync(this.#path));
      this.#isSaved = false;
    }
  }
}
