import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import type { SupervisorStatus } from "../../base/os/supervisor.ts";
import { pause } from "../../base/os/timers.ts";
import type { NfsBackend } from "./backend.ts";

const checkIntervalMs = 100;
/** Lets changes accumulate, so that a boot storm causes few reloads. */
const afterUpdateMs = 300;
const retryMs = 5000;

type ClientUpdatesDeps = {
  backend: Pick<NfsBackend, "update">;
  status: () => SupervisorStatus;
  log: Log;
};

/** Applies changes of the client list to the running NFS server. */
export class ClientUpdates {
  readonly #stopping = new AbortController();
  readonly #loop: Promise<void>;
  #problem: string | undefined;

  constructor(deps: ClientUpdatesDeps) {
    this.#loop = this.#run(deps);
  }

  /** Returns why the last update failed, if it did. */
  problem(): string | undefined {
    return this.#problem;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loop;
  }

  async #run({ backend, status, log }: ClientUpdatesDeps): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const { state, pid } = status();
      try {
        // A Ganesha that is still starting would be killed by the reload signal.
        const updated = state === "running" && pid !== undefined && (await backend.update(pid));
        this.#problem = undefined;
        await pause(updated ? afterUpdateMs : checkIntervalMs, signal);
      } catch (error) {
        this.#problem = `cannot update the list of NFS clients: ${messageOf(error)}`;
        log.error({ error: messageOf(error) }, "cannot update the list of NFS clients; retrying");
        await pause(retryMs, signal);
      }
    }
  }
}
