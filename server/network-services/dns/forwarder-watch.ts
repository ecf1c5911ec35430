import { monotonicClock } from "../../base/lib/clock.ts";
import { DelayedWriter } from "../../base/lib/delayed-writer.ts";
import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { ForwarderRecordStore } from "../../state/store/forwarder-records.ts";
import { type AskForwarder, ForwarderHealth, type ForwarderHealthOptions } from "./forwarder-health.ts";

type Options = Pick<ForwarderHealthOptions, "servers" | "areNamed"> & {
  store: Pick<ForwarderRecordStore, "all" | "save">;
  log: Log;
};

const checkMs = 1000;
const saveAfterMs = 5000;

/** Runs the probes of the forwarders, and stores what they have learned. It can be started again after `stop`. */
export class ForwarderWatch {
  readonly health: ForwarderHealth;
  readonly #options: Options;
  #writer: DelayedWriter<"records"> | undefined;
  #loop: Loop | undefined;
  #isLoaded = false;

  constructor(options: Options) {
    this.#options = options;
    const onChange = (): void => this.#writer?.changed("records");
    this.health = new ForwarderHealth({ ...options, nowMs: () => monotonicClock.nowMs(), onChange });
  }

  start(ask: AskForwarder): void {
    const { store, log } = this.#options;
    this.#writer = new DelayedWriter({
      delayMs: saveAfterMs,
      write: () => store.save(this.health.records()),
      log,
      failure: "cannot save the state of the DNS forwarders",
    });
    const task = { pauseMs: checkMs, now: true, log, failure: "cannot probe the DNS forwarders" } as const;
    this.#loop = every(task, async (signal) => {
      // The loop reads the records, so that an error of the database does not keep DNS from starting.
      if (!this.#isLoaded) this.health.load(await store.all());
      this.#isLoaded = true;
      await this.health.probeDue(ask, signal);
    });
  }

  async stop(): Promise<void> {
    await this.#loop?.stop();
    await this.#writer?.stop();
  }
}
