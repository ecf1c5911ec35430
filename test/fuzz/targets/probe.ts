import assert from "node:assert/strict";
import { readArpReply, readEchoReply } from "../../../server/base/net/address-probe.ts";
import type { FuzzTarget } from "../fuzzer.ts";

/** What comes back when the head asks whether anybody has an address. */
export const probeAnswer: FuzzTarget = {
  name: "probe-answer",
  seeds: [
    "00010800060400025254001234560a4d00c852540000000100000000",
    "4500002400000000400100000a4d00c80a4d00010000ffff000000000000000000000000",
  ].map((hex) => Buffer.from(hex, "hex")),
  words: [Uint8Array.of(0, 2), Uint8Array.of(0x4f)],
  longest: 100,
  rooms: ["/server/base/net/address-probe", "/server/base/lib/"],
  run: (bytes) => {
    for (const read of [readArpReply, readEchoReply])
      if (read(Buffer.from(bytes)) !== undefined) assert.ok(bytes.length >= 28, "neither is ever shorter");
  },
};
