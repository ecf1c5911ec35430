import { parseJson } from "../../../common/parse-json.ts";
import { clipped } from "../../base/lib/limits.ts";
import type { JournalEntry } from "../../state/model/node-log.ts";

/** An entry as a node sends it. `cursor` lets journalctl(1) continue after it. */
export type ReceivedEntry = Omit<JournalEntry, "sequence" | "boot"> & { cursor?: string };

const maxMessageLength = 8192;
const maxNameLength = 256;
const infoPriority = 6;
/** The end of the year 9999. */
const maxTimeMs = 253_402_300_799_999;

/** Parses one line of `journalctl --output=json`. Returns undefined if it is not a journal entry. */
export function parseJournalLine(line: string): ReceivedEntry | undefined {
  const fields = Object(parseJson(line)) as Readonly<Record<string, unknown>>;
  const field = (name: string): string | undefined => decodeField(fields[name]);
  const atMs = Math.floor((wholeNumber(field("__REALTIME_TIMESTAMP")) ?? Number.NaN) / 1000);
  if (!(atMs <= maxTimeMs)) return undefined;
  const pid = wholeNumber(field("_PID"));
  // Any process can set UNIT; only systemd's own use of it counts.
  const unit = (pid === 1 ? field("UNIT") : undefined) ?? field("_SYSTEMD_UNIT");
  const cursor = field("__CURSOR") ?? "";
  return {
    atMs,
    priority: Math.min(7, wholeNumber(field("PRIORITY")) ?? infoPriority),
    identifier: clipped(field("SYSLOG_IDENTIFIER") ?? field("_COMM") ?? "unknown", maxNameLength),
    ...(pid === undefined || pid >= 2 ** 32 ? {} : { pid }),
    ...(unit === undefined ? {} : { unit: clipped(unit, maxNameLength) }),
    message: clipped(field("MESSAGE") ?? "", maxMessageLength),
    ...(/^[\w=;]{1,256}$/.test(cursor) ? { cursor } : {}),
  };
}

/** A value with control characters or invalid UTF-8 is a list of bytes, and a repeated field is a list of values. */
function decodeField(value: unknown): string | undefined {
  const single: unknown = Array.isArray(value) && typeof value[0] !== "number" ? value[0] : value;
  if (typeof single === "string") return single;
  const isBytes = Array.isArray(single) && single.every((each) => typeof each === "number");
  return isBytes ? Buffer.from(single).toString() : undefined;
}

function wholeNumber(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,20}$/.test(text) ? Number(text) : undefined;
}
