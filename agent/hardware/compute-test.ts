import { once } from "node:events";
import { availableParallelism, freemem } from "node:os";
import { Worker } from "node:worker_threads";
import { sum } from "../../common/sum.ts";

const mebibyte = 2 ** 20;
const maxThreads = 64;
const phaseMs = 1000;

/** A slice of work is far shorter than a turn on the CPU, so that other processes interrupt only a few of them. */
const stepsPerSlice = 20_000;
const bytesPerSlice = mebibyte / 4;

export type WorkerInput = { threads: number; bytes: number; arrivals: Int32Array };
type Speeds = { cpu: number; memory: number };

/** Measures the CPU and then the memory with all threads at once. `program` is the file whose workers call `measureThread`. */
export async function testCompute(program: string): Promise<Speeds> {
  const threads = Math.min(availableParallelism(), maxThreads);
  // The buffers should exceed the CPU's caches, and must leave most of the free memory alone.
  const bytes = Math.min(64, Math.floor(freemem() / 4 / threads / mebibyte)) * mebibyte;
  if (bytes < 8 * mebibyte) throw new Error("too little memory is free for the test");
  const workerData: WorkerInput = { threads, bytes, arrivals: new Int32Array(new SharedArrayBuffer(8)) };
  const results = await Promise.all(
    Array.from({ length: threads }, async () => {
      const [speeds] = (await once(new Worker(program, { workerData }), "message")) as [Speeds];
      return speeds;
    }),
  );
  return { cpu: sum(results.map(({ cpu }) => cpu)), memory: sum(results.map(({ memory }) => memory)) };
}

/** Runs the share of one thread. */
export function measureThread({ threads, bytes, arrivals }: WorkerInput): Speeds {
  const buffer = new Uint8Array(bytes).fill(1);
  const measure = (phase: number, slice: () => void): number => {
    Atomics.add(arrivals, phase, 1);
    while (Atomics.load(arrivals, phase) < threads) slice();
    return medianMicroseconds(slice);
  };
  let [state, offset] = [1, 0];
  const cpu = measure(0, () => void (state = xorshift(state)));
  const memory = measure(1, () => {
    offset = (offset + bytesPerSlice) % (bytes / 2);
    buffer.copyWithin(bytes / 2 + offset, offset, offset + bytesPerSlice);
  });
  return { cpu: stepsPerSlice / cpu, memory: bytesPerSlice / memory };
}

function medianMicroseconds(slice: () => void): number {
  const times: number[] = [];
  let nowMs = performance.now();
  for (const endMs = nowMs + phaseMs; nowMs < endMs;) {
    const startMs = nowMs;
    slice();
    nowMs = performance.now();
    times.push(nowMs - startMs);
  }
  return 1000 * (Float64Array.from(times).sort()[times.length >> 1] ?? phaseMs);
}

function xorshift(seed: number): number {
  let state = seed;
  for (let step = 0; step < stepsPerSlice; step += 1) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
  }
  return state;
}
