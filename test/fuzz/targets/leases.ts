import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { AppError } from "../../../server/base/lib/errors.ts";
import { parseIpv4 } from "../../../server/base/lib/ipv4.ts";
import {
  type LeaseFile,
  leaseFileHeader,
  LeaseParser,
  lineOf,
} from "../../../server/state/store/leases/lease-lines.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const lease =
  '{"ip":"10.0.1.11","client":"mac:52:54:00:00:00:01","mac":"52:54:00:00:00:01","state":"bound","startedAtMs":1,"expiresAtMs":2}';

/** Gives each line that starts with `+` a valid checksum, which no mutation would find. */
function withChecksums(bytes: Uint8Array): Buffer {
  const signed = Buffer.from(bytes)
    .toString("latin1")
    .replaceAll(
      /^\+(.*)$/gm,
      (_, text: string) => `${crc32(Buffer.from(text, "latin1")).toString(16).padStart(8, "0")} ${text}`,
    );
  return Buffer.from(signed, "latin1");
}

function parse(bytes: Buffer, chunkBytes: number): LeaseFile | undefined {
  const parser = new LeaseParser("leases.log");
  try {
    for (let at = 0; at < bytes.length; at += chunkBytes) parser.push(bytes.subarray(at, at + chunkBytes));
    return parser.end();
  } catch (error) {
    if (error instanceof AppError) return undefined;
    throw error;
  }
}

/** The lease log, as a crash or a failing disk may leave it. */
export const leaseLog: FuzzTarget = {
  name: "lease-log",
  seeds: [
    `${leaseFileHeader}+${lease}\n+${lease.replace(".11", ".12")}\n\0\0\0\0`,
    "provision leases 2\n",
  ].map((text) => Buffer.from(text)),
  words: ["\n+", "\0", "null", "[]", "1e999", '"hostname":"n1",', "provision leases "].map((word) =>
    Buffer.from(word),
  ),
  longest: 1000,
  rooms: ["/server/state/store/leases/lease-lines", "/server/base/lib/"],
  run: (input) => {
    const bytes = withChecksums(input);
    const whole = parse(bytes, bytes.length);
    assert.deepEqual(
      parse(bytes, 1 + (bytes.length % 61)),
      whole,
      "the result does not depend on the chunks",
    );
    if (whole === undefined) return;
    for (const { ip, expiresAtMs } of whole.leases)
      assert.ok(parseIpv4(ip) === ip && Number.isFinite(expiresAtMs));
    const rewritten = Buffer.from(leaseFileHeader + whole.leases.map(lineOf).join(""));
    assert.deepEqual(parse(rewritten, rewritten.length)?.leases.map(lineOf), whole.leases.map(lineOf));
  },
};
