// All periodic work of the agent runs on whole seconds of `performance.now`, or on fractions of them, so that one wake-up serves all
// that is due. The ticks count from the start of the process. Nodes are therefore not in step, and their heartbeats reach the head evenly.

const tickMs = 1000;

/** Waits that end this close together share a timer. Node's timers can also fire a millisecond early. */
const slackMs = 5;

type SharedTimer = { timer: NodeJS.Timeout; callbacks: Set<() => void> };

const timers = new Map<number, SharedTimer>();

/** Returns the last tick that is at most `periodMs` after `fromMs`. Work that is repeated at that time is never late. */
export function tickAfter(fromMs: number, periodMs: number): number {
  const stepMs = greatestDivisor(periodMs, tickMs);
  return Math.floor((fromMs + periodMs + slackMs) / stepMs) * stepMs;
}

/** Calls back at the time `dueMs` of `performance.now`. The returned function cancels the call. */
export function callAt(dueMs: number, callback: () => void): () => void {
  const atMs = Math.round(dueMs / (2 * slackMs)) * 2 * slackMs;
  const shared = timers.get(atMs) ?? startTimer(atMs);
  const call = (): void => callback();
  shared.callbacks.add(call);
  return () => {
    shared.callbacks.delete(call);
    if (shared.callbacks.size > 0 || timers.get(atMs) !== shared) return;
    clearTimeout(shared.timer);
    timers.delete(atMs);
  };
}

/** Resolves at the time `dueMs` of `performance.now`, and rejects when the signal aborts. */
export async function sleepUntil(dueMs: number, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const { promise, resolve } = Promise.withResolvers<void>();
  const cancel = callAt(dueMs, resolve);
  const abort = (): void => resolve();
  signal.addEventListener("abort", abort);
  await promise;
  cancel();
  signal.removeEventListener("abort", abort);
  signal.throwIfAborted();
}

/** Pauses a loop for at most `periodMs`, until a tick. Rejects when the signal aborts. */
export function nextTick(periodMs: number, signal: AbortSignal): Promise<void> {
  return sleepUntil(tickAfter(performance.now(), periodMs), signal);
}

/** Calls `step` every `periodMs`, on a tick, until the returned function is called. */
export function everyTick(periodMs: number, step: () => void): () => void {
  const schedule = (): (() => void) =>
    callAt(tickAfter(performance.now(), periodMs), () => {
      cancel = schedule();
      step();
    });
  let cancel = schedule();
  return () => cancel();
}

function startTimer(atMs: number): SharedTimer {
  const callbacks = new Set<() => void>();
  const fire = (): void => {
    timers.delete(atMs);
    for (const callback of callbacks) callback();
  };
  const shared = { timer: setTimeout(fire, Math.max(1, Math.ceil(atMs - performance.now()))), callbacks };
  timers.set(atMs, shared);
  return shared;
}

function greatestDivisor(one: number, other: number): number {
  return other === 0 ? one : greatestDivisor(other, one % other);
}
