import { isAlive, type Process } from "./processes.ts";

/** A process that the agent cannot see counts as one that has exited. */
export type Watched = { process: Process | undefined; exited: () => void };

/** Intervals between checks, without and with jobs that wait for a slot. */
const intervalMs = { idle: 250, awaited: 10 };

/** The least time between two checks for each watched process. It is several times the cost of checking one. */
const spacingMs = 0.2;

/** Notices when the clients of jobs exit. They are not the agent's children, so it has to poll them. */
export class ProcessWatch {
  readonly #watched = new Set<Watched>();
  #timer: NodeJS.Timeout | undefined;
  #checkedAtMs = -Infinity;
  #isAwaited = false;

  watch(watched: Watched): void {
    this.#watched.add(watched);
    if (this.#timer === undefined) this.#schedule();
  }

  unwatch(watched: Watched): void {
    this.#watched.delete(watched);
  }

  /** Sets whether jobs wait for a slot. */
  setAwaited(isAwaited: boolean): void {
    if (isAwaited === this.#isAwaited) return;
    this.#isAwaited = isAwaited;
    this.#schedule();
  }

  /** Reports the processes that have exited. */
  check(): void {
    if (performance.now() - this.#checkedAtMs < (this.#watched.size - 1) * spacingMs) return;
    for (const watched of this.#watched) {
      if (watched.process !== undefined && isAlive(watched.process)) continue;
      this.#watched.delete(watched);
      watched.exited();
    }
    // The pause counts from the end, because a slow machine would otherwise do nothing else.
    this.#checkedAtMs = performance.now();
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#watched.size === 0) return;
    const next = (): void => {
      this.check();
      this.#schedule();
    };
    this.#timer = setTimeout(next, this.#isAwaited ? intervalMs.awaited : intervalMs.idle).unref();
  }
}
