/** A computation that yields between steps, so that the caller can run other work. It returns its result. */
export type Steps<T> = Generator<undefined, T, undefined>;

/** Maps the items, one per step. */
export function* mapInSteps<T, U>(items: Iterable<T>, make: (item: T, at: number) => U): Steps<U[]> {
  const made: U[] = [];
  let at = 0;
  for (const item of items) {
    made.push(make(item, at));
    at += 1;
    yield;
  }
  return made;
}

/** Runs all steps synchronously. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** How long steps are taken before others have their turn: a packet that comes meanwhile waits no longer. */
const sliceMs = 4;

/** Runs all steps, yielding to the event loop every few milliseconds. */
export async function inSlices<T>(steps: Steps<T>): Promise<T> {
  let sinceMs = performance.now();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (performance.now() - sinceMs < sliceMs) continue;
    await new Promise((resolve) => setImmediate(resolve));
    sinceMs = performance.now();
  }
}
