/** Duration of one benchmark run on the reference core (a 2.3 GHz Xeon from 2017), whose speed is defined as 100 %. */
const referenceMs = 0.7;

/**
 * Delays between repeated measurements; the last delay is used indefinitely. Repeating helps because a measurement can be too low, while
 * the cluster boots or in a VM on a busy host, but never too high.
 */
export const measuredAgainMs: readonly number[] = [10_000, 20_000, 30_000, 600_000];

/** Number of measurements retained. Old ones expire so that a lasting slowdown, such as thermal throttling, is noticed. */
const remembered = 6;

/** Tracks the highest of the recent measurements. */
export class BestSpeed {
  #last: readonly number[] = [];

  add(speed: number): number {
    this.#last = [...this.#last, speed].slice(-remembered);
    return Math.max(...this.#last);
  }
}

const turns = 12;
const steps = 200_000;

/**
 * Measures the speed of one core in percent of the reference. The benchmark uses integers and little memory, like a compiler. `pause`
 * yields between the runs, which take about 1 ms each. Only the fastest run counts, so other load has little effect.
 */
export async function measureSpeed(nowMs: () => number, pause: () => Promise<unknown>): Promise<number> {
  let bestMs = Infinity;
  const memory = new Uint32Array(4096);
  for (let turn = 0; turn < turns; turn += 1) {
    const startMs = nowMs();
    mix(memory);
    bestMs = Math.min(bestMs, nowMs() - startMs);
    await pause();
  }
  return Math.max(1, Math.round((referenceMs / bestMs) * 100));
}

/** Runs xorshift32 (Marsaglia 2003) with reads and writes at pseudo-random positions in `memory`. */
function mix(memory: Uint32Array): void {
  let state = 2463534242;
  for (let step = 0; step < steps; step += 1) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    const place = state & 4095;
    state = (state + (memory[place] ?? 0)) | 1;
    memory[place] = state;
  }
}
