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

/** Calls `visit` for the items, one per step. */
export function* eachInSteps<T>(items: Iterable<T>, visit: (item: T) => void): Steps<void> {
  for (const item of items) {
    visit(item);
    yield;
  }
}

/** Returns the items that pass the test, testing one per step. */
export function* filterInSteps<T>(items: Iterable<T>, passes: (item: T) => boolean): Steps<T[]> {
  const passed: T[] = [];
  for (const item of items) {
    if (passes(item)) passed.push(item);
    yield;
  }
  return passed;
}

/** Yields the items in lists of at most `size`. */
export function* inBatches<T>(items: readonly T[], size: number): Generator<T[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}

/** Returns a sorted copy. This is a stable merge sort, which takes linear time for sorted input. */
export function* sortInSteps<T>(items: readonly T[], compare: (one: T, other: T) => number): Steps<T[]> {
  yield;
  if (items.length <= sortedAtOnce) return items.toSorted(compare);
  const middle = items.length >> 1;
  const left = yield* sortInSteps(items.slice(0, middle), compare);
  const right = yield* sortInSteps(items.slice(middle), compare);
  if (compare(left.at(-1) as T, right[0] as T) <= 0) return left.concat(right);
  const merged: T[] = [];
  let [inLeft, inRight] = [0, 0];
  while (inLeft < left.length && inRight < right.length) {
    const takeLeft = compare(left[inLeft] as T, right[inRight] as T) <= 0;
    merged.push((takeLeft ? left[inLeft++] : right[inRight++]) as T);
    if (merged.length % sortedAtOnce === 0) yield;
  }
  return merged.concat(left.slice(inLeft), right.slice(inRight));
}

const sortedAtOnce = 1000;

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

/** Maps the items, yielding to the event loop every few milliseconds. */
export function mapInSlices<T, U>(items: Iterable<T>, make: (item: T, at: number) => U): Promise<U[]> {
  return inSlices(mapInSteps(items, make));
}

/** Returns a function for an asynchronous loop to await in each iteration. It yields to the event loop every few milliseconds. */
export function pacer(): () => Promise<void> {
  let sinceMs = performance.now();
  return async () => {
    if (performance.now() - sinceMs < sliceMs) return;
    await pollSockets();
    sinceMs = performance.now();
  };
}

/** Resolves after the event loop has polled its sockets. One immediate is not enough: after an I/O callback it runs before the next poll. */
export async function pollSockets(): Promise<void> {
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
}
