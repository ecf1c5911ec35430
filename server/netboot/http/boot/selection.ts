import type { IncomingHttpHeaders } from "node:http";
import { parseHttpDate } from "./http-date.ts";

/** The size and the validators of the current version of a file. */
export type Representation = {
  sizeBytes: number;
  /** A strong entity tag, including its quotes. */
  etag: string;
  modifiedAtMs: number;
};

/** The status of a response and its byte range. `to` is exclusive. */
export type Selection =
  | { status: 200; from: 0; to: number }
  | { status: 206; from: number; to: number }
  | { status: 304 }
  | { status: 412 }
  | { status: 416 };

type Headers = Pick<
  IncomingHttpHeaders,
  "if-match" | "if-none-match" | "if-modified-since" | "if-unmodified-since" | "range"
> & { "if-range"?: string | string[] | undefined };

/** Evaluates the preconditions and then the range, in the order of RFC 9110 section 13.2.2. */
export function select(
  method: "GET" | "HEAD",
  headers: Headers,
  given: Representation,
  nowMs: number,
): Selection {
  const failed = failedCondition(headers, given, nowMs);
  if (failed !== undefined) return { status: failed };
  const { range } = headers;
  const whole = { status: 200, from: 0, to: given.sizeBytes } as const;
  // Range is ignored for every method except GET (section 14.2).
  if (range === undefined || method === "HEAD") return whole;
  const ifRange = headers["if-range"];
  if (ifRange !== undefined && !holdsIfRange(String(ifRange), given, nowMs)) return whole;
  const requested = parseRange(range);
  return requested === undefined ? whole : slice(requested, given.sizeBytes);
}

function failedCondition(headers: Headers, given: Representation, nowMs: number): 304 | 412 | undefined {
  const date = (text: string | undefined): number | undefined =>
    text === undefined ? undefined : parseHttpDate(text, nowMs);
  const modifiedAtMs = wholeSeconds(given.modifiedAtMs);
  if (headers["if-match"] !== undefined) {
    if (!matches(headers["if-match"], given.etag, false)) return 412;
  } else {
    const since = date(headers["if-unmodified-since"]);
    if (since !== undefined && modifiedAtMs > since) return 412;
  }
  if (headers["if-none-match"] !== undefined)
    return matches(headers["if-none-match"], given.etag, true) ? 304 : undefined;
  const since = date(headers["if-modified-since"]);
  return since !== undefined && modifiedAtMs <= since ? 304 : undefined;
}

/** Returns true if a list of entity tags, or `*`, matches. A weak tag matches only in a weak comparison (section 8.8.3.2). */
function matches(list: string, etag: string, weakly: boolean): boolean {
  if (list.trim() === "*") return true;
  const tags = list.match(/(?:W\/)?"[\x21\x23-\x7e\x80-\xff]*"/g) ?? [];
  return tags.some((tag) => tag === etag || (weakly && tag === `W/${etag}`));
}

/** Evaluates If-Range. Only a strong validator matches, so that a client never joins two versions (section 13.1.5). */
function holdsIfRange(validator: string, given: Representation, nowMs: number): boolean {
  if (validator.includes('"')) return validator === given.etag;
  return parseHttpDate(validator, nowMs) === wholeSeconds(given.modifiedAtMs) && isSettled(given, nowMs);
}

/**
 * Returns true once the second of the last change is over. Until then, Last-Modified is not sent, because it could not
 * distinguish two changes in that second (section 8.8.2.2).
 */
export function isSettled({ modifiedAtMs }: Representation, nowMs: number): boolean {
  return wholeSeconds(nowMs) > wholeSeconds(modifiedAtMs);
}

function wholeSeconds(ms: number): number {
  return ms - (ms % 1000);
}

/** A range from `from` to `last` or to the end of the file, or a suffix of `lastBytes` bytes. */
type RequestedRange = { from: number; last: number | undefined } | { lastBytes: number };

/**
 * Parses a Range field. Returns undefined, which selects the whole file, for another unit, a malformed field or several
 * ranges. No loader requests several ranges, and a server may ignore them (section 14.2).
 */
function parseRange(text: string): RequestedRange | undefined {
  const ranges = /^bytes=(?<list>.*)$/i.exec(text)?.groups?.["list"]?.split(",");
  const [range, ...others] = (ranges ?? []).map((each) => each.trim()).filter((each) => each !== "");
  const found = /^(?<from>\d*)-(?<last>\d*)$/.exec(range ?? "")?.groups;
  const [from, last] = [found?.["from"] ?? "", found?.["last"] ?? ""];
  if (others.length > 0 || (from === "" && last === "")) return undefined;
  if (from === "") return { lastBytes: Number(last) };
  if (last === "") return { from: Number(from), last: undefined };
  return Number(last) < Number(from) ? undefined : { from: Number(from), last: Number(last) };
}

function slice(requested: RequestedRange, sizeBytes: number): Selection {
  if ("lastBytes" in requested) {
    if (requested.lastBytes === 0) return { status: 416 };
    // A suffix of an empty file is the whole file, which Content-Range cannot express.
    if (sizeBytes === 0) return { status: 200, from: 0, to: 0 };
    return { status: 206, from: Math.max(0, sizeBytes - requested.lastBytes), to: sizeBytes };
  }
  if (requested.from >= sizeBytes) return { status: 416 };
  return { status: 206, from: requested.from, to: Math.min(sizeBytes, (requested.last ?? Infinity) + 1) };
}
