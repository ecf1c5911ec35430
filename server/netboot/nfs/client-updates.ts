import type { Log } from "../../base/lib/log.ts";
import type { SupervisorStatus } from "../../base/os/supervisor.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { NfsBackend } from "./backend.ts";

const checkIntervalMs = 100;
/** Lets changes accumulate, so that a boot storm causes few reloads. */
const afterUpdateMs = 300;
const retryMs = 5000;
const failure = "cannot update the list of NFS clients";

type ClientUpdatesDeps = {
  backend: Pick<NfsBackend, "update">;
  status: () => SupervisorStatus;
  /** True if another program starts the server, which must then find current exports. */
  updatesWhileDown?: boolean;
  log: Log;
};

/** Applies changes of the client list to the running NFS server. */
export function updateClients({ backend, status, updatesWhileDown = false, log }: ClientUpdatesDeps): Loop {
  const pauseMs = (updated?: boolean): number =>
    updated === undefined ? retryMs : updated ? afterUpdateMs : checkIntervalMs;
  return every({ pauseMs, now: true, log, failure: `${failure}; retrying` }, () => {
    const { state, pid } = status();
    // A Ganesha that is still starting would be killed by the reload signal.
    return (state === "running" || updatesWhileDown) && backend.update(pid);
  });
}

/** Returns why the last update failed, if it did. */
export function clientsProblem(updates: Loop | undefined): string | undefined {
  const error = updates?.error();
  return error === undefined ? undefined : `${failure}: ${error}`;
}
