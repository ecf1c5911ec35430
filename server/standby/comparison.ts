import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { pause } from "../base/os/timers.ts";
import type { Checksums } from "../state/store/checksums.ts";
import type { Follower } from "./follower.ts";

export type ComparisonOptions = {
  /** Returns the checksums of the active head, or undefined if there is none or its version has no checksums. */
  ask: (signal: AbortSignal) => Promise<Checksums | undefined>;
  log: Log;
  pausesMs?: typeof defaultPausesMs;
};

/**
 * The first comparison leaves a head that has just taken over alone. A large database is compared less often than `next`.
 * Both heads write a copy of their database for it, so databases that were equal and have not changed wait for `unchanged`.
 */
const defaultPausesMs = { first: 5000, next: 60_000, unchanged: 6 * 3_600_000, perMsOfWork: 100 };

/**
 * Compares the standby's database with the active head's. The standby loads a differing copy from etcd again, once. If that differs
 * too, either copy may be the wrong one, so the administrator must choose.
 */
export class Comparison {
  readonly #options: ComparisonOptions;
  #difference: string | undefined;

  constructor(options: ComparisonOptions) {
    this.#options = options;
  }

  /** Describes the last difference, until a comparison has found none. */
  get difference(): string | undefined {
    return this.#difference;
  }

  /** The other head loads this head's state after a takeover. */
  forget(): void {
    this.#difference = undefined;
  }

  /** Runs until the follower is closed. Never rejects. */
  async follow(follower: Follower): Promise<void> {
    const { ask, log, pausesMs = defaultPausesMs } = this.#options;
    const { closed } = follower;
    let hasLogged = false;
    let equal: { position: number; atMs: number } | undefined;
    for (let pauseMs = pausesMs.first; ;) {
      await pause(pauseMs, closed);
      if (closed.aborted) return;
      const [startedMs, position] = [performance.now(), follower.state.next];
      if (equal?.position === position && startedMs - equal.atMs < pausesMs.unchanged) continue;
      const tables = await follower.compare(ask).catch((error: unknown) => {
        if (!closed.aborted)
          log.warn({ error: messageOf(error) }, "cannot compare the databases of the heads");
      });
      if (closed.aborted) return;
      pauseMs = Math.max(pausesMs.next, pausesMs.perMsOfWork * (performance.now() - startedMs));
      equal = tables?.length === 0 ? { position, atMs: startedMs } : undefined;
      if (tables === undefined) pauseMs = pausesMs.next;
      else if (tables.length === 0) {
        if (!hasLogged) log.info({}, "the database equals the active head's");
        [hasLogged, this.#difference] = [true, undefined];
      } else {
        const isNew = this.#difference === undefined;
        this.#difference = `its database differs from the active head's (tables: ${tables.join(", ")})`;
        hasLogged = false;
        log.error({ tables }, "the database differs from the active head's");
        if (isNew) return follower.outdate("the checksums of the databases differ");
      }
    }
  }
}
