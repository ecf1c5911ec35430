import type { HeldPlace } from "./host.ts";
import { isAlive, type Process, usageOf } from "./processes.ts";

/** `process` is a function because a detached job passes from the client to its child. */
export type Watched = { process: () => Process; place: HeldPlace };

/** Intervals between checks, without and with jobs that wait for a slot. */
const intervalMs = { idle: 250, awaited: 10 };

/** The least time between two checks for each watched process. It is several times the cost of checking one. */
const spacingMs = 0.2;

/** Frees the slots of jobs that run at home. They are not the agent's children, so it has to poll them. */
export class ProcessWatch {
  readonly #watched = new Set<Watched>();
  #timer: NodeJS.Timeout | undefined;
  #checkedAtMs = -Infinity;
  #isAwaited = false;

  watch(watched: Watched): void {
    this.#watched.add(watched);
    if (this.#timer === undefined) this.#schedule();
  }

  /** Sets whether jobs wait for a slot. */
  setAwaited(isAwaited: boolean): void {
    if (isAwaited === this.#isAwaited) return;
    this.#isAwaited = isAwaited;
    this.#schedule();
  }

  /** Records how much memory each job uses. */
  measure(): void {
    for (const { process, place } of this.#watched) place.usedMiB = usageOf(process()).memoryBytes / 2 ** 20;
  }

  /** Frees the slots of the jobs that have ended. */
  check(): void {
    if (performance.now() - this.#checkedAtMs < (this.#watched.size - 1) * spacingMs) return;
    this.#checkedAtMs = performance.now();
    for (const watched of this.#watched) {
      if (isAlive(watched.process())) continue;
      this.#watched.delete(watched);
      watched.place.end();
    }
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
