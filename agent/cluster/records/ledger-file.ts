import { appendFileSync } from "node:fs";
import { messageOf } from "../../../common/errors.ts";
import type { JobReport } from "../../../common/job-records.ts";
import { parseJson } from "../../../common/parse-json.ts";
import { readText, replaceFile } from "../../lib/files.ts";

/** A job in the ledger. Its times are those of `bootClockMs`. */
export type Entry = {
  job: JobReport;
  /** True if the head has this state of the job. */
  isSent: boolean;
  /** A restarted agent uses this value to find the job again. */
  resume?: unknown;
  /** The session that has submitted a detached job, until `mps --wait` has returned its result. */
  session?: number | undefined;
  /** True if `mps --wait` has returned the result to another session. */
  isReported?: boolean | undefined;
};

type Header = { boot: string | undefined };

/** The file is rewritten when it has this many outdated lines more than current ones. */
const spareLines = 1000;

/** Keeps the ledger through a restart of the agent, as one line for each change. The file is in RAM, and is valid for one boot. */
export class LedgerFile {
  readonly #path: string;
  readonly #boot = readText("/proc/sys/kernel/random/boot_id");
  readonly #say: (line: string) => void;
  #loaded: Entry[] = [];
  /** The first write replaces the file, because its last line may be incomplete. */
  #lines = Infinity;
  #hasFailed = false;

  constructor(path: string, say: (line: string) => void) {
    this.#path = path;
    this.#say = say;
    const [first, ...rest] = (readText(path) ?? "").split("\n").map(parseJson);
    const header = first as Header | undefined;
    const isCurrent = header !== undefined && header.boot === this.#boot;
    if (isCurrent) this.#loaded = rest.filter((entry) => entry !== undefined) as Entry[];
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
        const header: Header = { boot: this.#boot };
        replaceFile(this.#path, linesOf([header, ...all.values()]));
        this.#lines = all.size;
      }
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed) this.#say(`cannot save the job records to ${this.#path}: ${messageOf(error)}`);
      this.#hasFailed = true;
      this.#lines = Infinity;
    }
  }
}

function linesOf(values: readonly object[]): string {
  return values.map((value) => `${JSON.stringify(value)}\n`).join("");
}
