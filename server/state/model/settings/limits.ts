import { parseSize } from "../../../../common/sizes.ts";
import { flag, read, thing, whole } from "./field-types.ts";

/** An amount of memory: a fixed part plus a percentage of a total that only the node knows. */
export type Amount = { kibibytes: number; percent: number };

/** Parses a size of at least 1 MiB, or a percentage from 1 to 90. */
export function parseAmount(text: string): Amount | undefined {
  if (/^(?:[1-8]\d?|90?)%$/.test(text)) return { kibibytes: 0, percent: Number.parseInt(text, 10) };
  const bytes = parseSize(text) ?? 0;
  return bytes < 2 ** 20 ? undefined : { kibibytes: Math.round(bytes / 1024), percent: 0 };
}

const amount = read(parseAmount, "a size of at least 1MiB, such as 2GiB, or a percentage from 1% to 90%");

export const limitSettings = thing({
  /** Applies these limits. Default: `recovery.limits` of the head's configuration. */
  enabled: flag.exactOptional(),
  /** The memory that users cannot take. Default: 192 MiB plus 2%. */
  reservedMemory: amount.exactOptional(),
  /** The processes and threads of one user's logins, or of one job. Default: an eighth of what the kernel allows. */
  processes: whole(32, 1_000_000, "a number of processes").exactOptional(),
  /** The size of /tmp. A percentage refers to the users' memory. Default: 25%. */
  tmp: amount.exactOptional(),
  /** The size of /var/tmp. Default: 10%. */
  varTmp: amount.exactOptional(),
  /** The size of /dev/shm. Default: 55%. */
  shm: amount.exactOptional(),
  /** Removes the files of absent users from these three file systems. Default: true. */
  removeFiles: flag.exactOptional(),
  /** How long a user must have had no process on the node before that. Default: 600. */
  keepFilesSeconds: whole(10, 31_536_000, "a number of seconds").exactOptional(),
});

const defaultReserve: Amount = { kibibytes: 192 * 1024, percent: 2 };

export function reservedMemory(text: string | undefined): Amount {
  return parseAmount(text ?? "") ?? defaultReserve;
}

/** Returns the memory that the users of a node may take. `templates/node/limits.hbs` computes the same on the node. */
export function usersMemoryBytes(totalBytes: number, reserved: Amount): number {
  const reservedBytes = reserved.kibibytes * 1024 + (totalBytes * reserved.percent) / 100;
  return Math.floor(Math.max(totalBytes / 10, totalBytes - reservedBytes));
}
