import { unlessAborted } from "../../base/os/timers.ts";

/** The time from the end of one scan to the start of the next. */
const restMs = 30_000;

type HomeOwnersDeps = {
  scan: () => Promise<readonly number[]>;
  onError: (error: unknown) => void;
  /** How long a caller waits for the scan that it starts. */
  waitMs?: number;
  elapsedMs?: () => number;
};

/**
 * Returns a function that gives the UIDs with a home directory. It gives the previous ones if a scan fails or hangs,
 * because a dead mount must not keep removed users on the nodes.
 */
export function cachedHomeOwners(deps: HomeOwnersDeps): () => Promise<readonly number[]> {
  const { scan, onError, waitMs = 5000, elapsedMs = () => performance.now() } = deps;
  let owners: readonly number[] = [];
  let dueMs = 0;
  const refresh = async (): Promise<void> => {
    dueMs = Infinity;
    try {
      owners = await scan();
    } catch (error) {
      onError(error);
    }
    dueMs = elapsedMs() + restMs;
  };
  return async () => {
    if (elapsedMs() >= dueMs) await unlessAborted(refresh(), AbortSignal.timeout(waitMs));
    return owners;
  };
}
