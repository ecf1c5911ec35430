import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { Workplace } from "./workplace.ts";

/** The sync time that stands for this machine's real disk. */
export const thisDisk = -1;

export type SimulatedDisk = {
  /** The environment of a head that uses this disk, as NAME=VALUE. */
  variables: readonly string[];
  /** Sets how long each fdatasync takes, also for a running head. */
  setSyncTime: (ms: number) => void;
};

export function syncName(ms: number): string {
  return ms === thisDisk ? "syncs on this disk" : `syncs of ${ms} ms`;
}

/** Compiles sync-time.c, which replaces fdatasync with a wait. */
export async function simulatedDisk(workplace: Workplace): Promise<SimulatedDisk> {
  const directory = workplace.scratch("sync-time");
  const [library, file] = [join(directory, "sync-time.so"), join(directory, "microseconds")];
  const source = join(import.meta.dirname, "sync-time.c");
  await execa("cc", ["-O2", "-Wall", "-shared", "-fPIC", "-o", library, source]);
  writeFileSync(file, Int32Array.of(thisDisk));
  return {
    variables: [`LD_PRELOAD=${library}`, `BENCH_SYNC_FILE=${file}`],
    // The head has mapped the file, so it must not be truncated.
    setSyncTime: (ms) => writeFileSync(file, Int32Array.of(ms * 1000), { flag: "r+" }),
  };
}
