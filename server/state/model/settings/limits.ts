import { parseSize } from "../../../../common/sizes.ts";
import { optional } from "../../../base/lib/described.ts";
import { flag, read, seconds, thing, whole } from "./field-types.ts";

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
  enabled: optional(flag, "Applies these limits. Default: `recovery.limits` of the configuration."),
  reservedMemory: optional(
    amount,
    "The memory that users cannot take: a size such as `2GiB`, or a percentage of the node's memory without its huge pages. Default: 192 MiB plus 2%.",
  ),
  processes: optional(
    whole(32, 1_000_000, "a number of processes"),
    "The processes and threads of one user's logins, or of one `mexec` job. Default: an eighth of what the kernel allows.",
  ),
  tmp: optional(amount, "The size of `/tmp`: a size, or a percentage of the users' memory. Default: `25%`."),
  varTmp: optional(amount, "The size of `/var/tmp`. Default: `10%`."),
  shm: optional(amount, "The size of `/dev/shm`. Default: `55%`."),
  removeFiles: optional(
    flag,
    "Removes the files with which one user has filled one of these three file systems to 90%, once that user has no process and no job on the node. Default: `true`.",
  ),
  keepFilesSeconds: optional(
    seconds(10, 31_536_000),
    "How long the user must have been absent before that. Default: 30.",
  ),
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
