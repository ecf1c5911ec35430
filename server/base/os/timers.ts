import { addAbortListener } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

/** Waits for `ms`, or until the signal is aborted. Never rejects. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(ms, undefined, { signal }).catch(() => undefined);
}

/** Returns the promise's value, or undefined as soon as the signal is aborted. */
export async function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  const aborted = Promise.withResolvers<undefined>();
  using _listener = addAbortListener(signal, () => aborted.resolve(undefined));
  return await Promise.race([aborted.promise, promise]);
}
