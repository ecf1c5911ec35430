import { type NodeProblem, problemLimits, problemText } from "../../common/contract.ts";
import { shorten } from "../../common/shorten.ts";

/**
 * Returns the current problems of one kind. It is called every few seconds and must be cheap while nothing is wrong.
 * `recheck` is true in some of the calls: the time to run programs that look again or retry.
 */
export type ProblemSource = (recheck: boolean) => readonly NodeProblem[] | Promise<readonly NodeProblem[]>;

/** Interval between two checks. */
export const problemCheckMs = 5000;

const checksPerRecheck = 3;

/** Collects what is wrong on the node, for the reports to the head. A problem lasts as long as its source returns it. */
export class ProblemMonitor {
  readonly #sources: readonly ProblemSource[];
  readonly #say: (line: string) => void;
  readonly #found = new Map<ProblemSource, readonly NodeProblem[]>();
  #checks = 0;

  constructor(sources: readonly ProblemSource[], say: (line: string) => void) {
    this.#sources = sources;
    this.#say = say;
  }

  /** Returns the problems of the last check, within the limits of a report. */
  current(): readonly NodeProblem[] {
    const all = this.#sources.flatMap((source) => this.#found.get(source) ?? []);
    const shown = all.length <= problemLimits.count ? all : all.slice(0, problemLimits.count - 1);
    const more = {
      kind: "other",
      subject: "problems",
      message: `${all.length - shown.length} more are not listed`,
    };
    return [...shown, ...(shown === all ? [] : [more])].map(({ kind, subject, message, ...facts }) => ({
      ...facts,
      kind: shorten(kind, problemLimits.kind),
      subject: shorten(subject, problemLimits.subject),
      message: shorten(message, problemLimits.message),
    }));
  }

  /** Queries every source. */
  async check(): Promise<void> {
    const recheck = this.#checks % checksPerRecheck === 0;
    this.#checks += 1;
    for (const source of this.#sources) await this.query(source, recheck);
  }

  /** Queries one source and logs the changes. A source that fails keeps its previous problems. */
  async query(source: ProblemSource, recheck = false): Promise<void> {
    try {
      const problems = await source(recheck);
      const before = new Set(this.#found.get(source)?.map(problemText));
      const after = new Set(problems.map(problemText));
      for (const line of before.difference(after)) this.#say(`no longer reported: ${line}`);
      for (const line of after.difference(before)) this.#say(`problem: ${line}`);
      this.#found.set(source, problems);
    } catch (error) {
      this.#say(`cannot check for problems: ${String(error)}`);
    }
  }

  /** Returns true once a source has returned its problems. */
  hasResultOf(source: ProblemSource): boolean {
    return this.#found.has(source);
  }
}
