import { createReadStream } from "node:fs";
import { crc32 } from "node:zlib";
import { AppError, errnoOf } from "../../../base/lib/errors.ts";
import { parseIpv4 } from "../../../base/lib/ipv4.ts";
import { newerFormatError } from "../../../base/lib/newer-format.ts";
import type { Lease } from "../../model/node.ts";

/** The first line of the file. */
export const leaseFileHeader = "provision leases 1\n";

/** A lease takes about 200 bytes, so a line longer than this is corrupt. */
const maxLineBytes = 65_536;
const newline = 0x0a;

/**
 * The contents of a lease file: the latest lease of each address, and the number of corrupt lines.
 * Corrupt lines at the end of the file are not counted, because they are normal after a crash.
 */
export type LeaseFile = { leases: Lease[]; damaged: number };

/** Returns a lease's line: the CRC-32 of its JSON in eight hexadecimal digits, and the JSON. */
export function lineOf(lease: Lease): string {
  const text = JSON.stringify(lease);
  return `${sumOf(text)} ${text}\n`;
}

function sumOf(text: string): string {
  return crc32(text).toString(16).padStart(8, "0");
}

/** Returns undefined for a line that is incomplete, has changed since it was written, or holds no lease. */
function leaseOf(line: string): Lease | undefined {
  const text = line.slice(9);
  if (!line.startsWith(`${sumOf(text)} `)) return undefined;
  try {
    const parsed: unknown = JSON.parse(text);
    const { ip, client, mac, state, startedAtMs, expiresAtMs } = parsed as Record<keyof Lease, unknown>;
    const isLease =
      typeof ip === "string" &&
      parseIpv4(ip) === ip &&
      [client, mac, state].every((value) => typeof value === "string") &&
      [startedAtMs, expiresAtMs].every((value) => Number.isFinite(value));
    return isLease ? (parsed as Lease) : undefined;
  } catch {
    return undefined;
  }
}

/** Parses a lease file from chunks of any size. An invalid header throws an AppError; invalid lease lines are skipped. */
export class LeaseParser {
  readonly #file: string;
  readonly #leases = new Map<string, Lease>();
  #hasHeader = false;
  /** The incomplete last line of the chunks received so far. */
  #partial: Buffer = Buffer.alloc(0);
  #damaged = 0;
  /** Unreadable lines since the last readable one. */
  #unread = 0;

  /** `file` is the name used in errors. */
  constructor(file: string) {
    this.#file = file;
  }

  push(chunk: Uint8Array): void {
    const bytes = Buffer.concat([this.#partial, chunk]);
    const end = bytes.lastIndexOf(newline);
    if (end !== -1) for (const line of bytes.toString("utf8", 0, end).split("\n")) this.#line(line);
    // Limit the length of the unfinished line to save memory, because the file can end in megabytes of preallocated zeros.
    this.#partial = bytes.subarray(end + 1, end + 2 + maxLineBytes);
  }

  end(): LeaseFile {
    if (!this.#hasHeader) throw this.#unreadable(this.#partial.length === 0 ? "is empty" : "is damaged");
    return { leases: [...this.#leases.values()], damaged: this.#damaged };
  }

  #line(line: string): void {
    if (!this.#hasHeader) return this.#header(line);
    const lease = line.length > maxLineBytes / 3 ? undefined : leaseOf(line);
    if (lease === undefined) {
      this.#unread += 1;
      return;
    }
    this.#damaged += this.#unread;
    this.#unread = 0;
    this.#leases.set(lease.ip, lease);
  }

  #header(line: string): void {
    this.#hasHeader = `${line}\n` === leaseFileHeader;
    if (this.#hasHeader) return;
    const version = Number(/^provision leases (\d{1,9})(?: |$)/.exec(line)?.[1]);
    throw version > 1 ? newerFormatError(this.#file, `format ${version}`) : this.#unreadable("is damaged");
  }

  #unreadable(state: string): AppError {
    return new AppError("environment", `cannot read ${this.#file}: it ${state}, or is not a lease file`, {
      hint: "move the file elsewhere; running machines keep their addresses and get the same ones when they renew",
    });
  }
}

/** Reads a lease file. A missing file has no leases. @throws AppError for an unknown format, or the disk's error */
export async function readLeases(file: string): Promise<LeaseFile> {
  const parser = new LeaseParser(file);
  try {
    for await (const chunk of createReadStream(file, { highWaterMark: 1 << 20 }))
      parser.push(chunk as Buffer);
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return { leases: [], damaged: 0 };
    throw error;
  }
  return parser.end();
}
