/** Work that is tried again and again. `failure` is a fixed text. `isWrite` is true if the work only saves state. */
export type Work = { failure: string; error: string | undefined; isWrite: boolean };

/**
 * Collects the repeated work that fails. `serve` in `server/wiring/main.ts` creates the only one that receives reports.
 * `RepeatedWork` writes to it, and `ProblemList` turns each failure into a problem of the kind `task`.
 */
export class WorkMonitor {
  /** The work whose last attempt has failed. */
  readonly failing = new Set<Work>();
  /** The periodic work that has not finished its first run. */
  readonly untried = new Set<Work>();
}
