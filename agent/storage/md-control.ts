import { writeFileSync } from "node:fs";
import { readText } from "../lib/files.ts";
import { must, runProgram } from "../lib/run-program.ts";
import type { Step } from "./steps.ts";

/** This sector lies beyond any disk, and is a multiple of every chunk size, as sync_max requires. */
const beyondTheEnd = 2 ** 50;

/** Starts a check or a repair. Linux resets sync_max only if a scrub reaches its end, which tells a complete one from an aborted one. */
export function startScrub(
  { device, action, from }: Extract<Step, { kind: "scrub" }>,
  root = "/sys/block",
): void {
  const at = `${root}/${device}/md`;
  if (readText(`${at}/degraded`) !== "0") throw new Error("the array has lost a disk");
  const chunkSectors = Number(readText(`${at}/chunk_size`)) / 512;
  writeFileSync(`${at}/sync_max`, String(beyondTheEnd));
  writeFileSync(`${at}/sync_min`, String(from - (from % chunkSectors)));
  writeFileSync(`${at}/sync_action`, action);
}

export async function enableLog(device: string): Promise<void> {
  // mdadm would try to write a log to failed members too.
  await runProgram(["mdadm", "--manage", `/dev/${device}`, "--remove", "failed"]);
  await must(["mdadm", "--grow", `/dev/${device}`, "--consistency-policy=ppl"]);
}

/** Disables the partial parity log. The sync is paused meanwhile, so that no stripe is in flight while the kernel frees the log. */
export function disableLog(device: string): void {
  const at = `/sys/block/${device}/md`;
  writeFileSync(`${at}/sync_action`, "frozen");
  try {
    writeFileSync(`${at}/consistency_policy`, "resync");
  } finally {
    writeFileSync(`${at}/sync_action`, "idle");
  }
}
