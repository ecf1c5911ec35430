import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import type { StorageConfig } from "../../common/contract.ts";

const stateDirectory = "/run/provision";

/** There once this boot has had the order. */
export function orderFile(order: string, directory = stateDirectory): string {
  return `${directory}/wipe-${order}`;
}

/**
 * Runs with the description, less a wipe order that this boot has had. When a run has come to its end it has had it, whether or not the disks were here: one
 * that comes later may hold what somebody needs.
 */
export async function withOrderOnce<T>(
  { wipe, ...config }: StorageConfig,
  run: (config: StorageConfig) => Promise<T>,
  directory = stateDirectory,
): Promise<T> {
  if (wipe === undefined || existsSync(orderFile(wipe.id, directory))) return run(config);
  const outcome = await run({ ...config, wipe });
  mkdirSync(directory, { recursive: true });
  writeFileSync(orderFile(wipe.id, directory), "", { flag: "a", mode: 0o600 });
  return outcome;
}
