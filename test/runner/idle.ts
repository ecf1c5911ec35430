import { cpus } from "node:os";
import { setTimeout } from "node:timers/promises";

/** A test that has just started shows its load within this time. */
const periodMs = 5000;
const idleShare = 0.25;

function processorTimes(): { idle: number; total: number } {
  const times = cpus().map((cpu) => cpu.times);
  const sum = (values: number[]): number => values.reduce((total, value) => total + value, 0);
  return { idle: sum(times.map(({ idle }) => idle)), total: sum(times.flatMap(Object.values)) };
}

/** Resolves after the first period in which the processor was idle for a quarter of the time. It does not keep the process alive. */
export async function untilIdle(): Promise<void> {
  for (;;) {
    const before = processorTimes();
    await setTimeout(periodMs, undefined, { ref: false });
    const after = processorTimes();
    if (after.idle - before.idle >= idleShare * (after.total - before.total)) return;
  }
}
