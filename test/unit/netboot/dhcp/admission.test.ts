import assert from "node:assert/strict";
import { test } from "node:test";
import { admissionFor, isDiscover, type Load } from "../../../../server/netboot/dhcp/admission.ts";
import { encode } from "../../../../server/netboot/dhcp/encode.ts";
import { ask, goldenPacket, select } from "../../../support/dhcp/dhcp-scene.ts";

const idle: Load = { queuedBytes: 0, queueBytes: 8_000_000, commitsBehind: false, commitsFull: false };

test("the DHCP server limits requests only when its receive buffer or its disk is overloaded", () => {
  assert.equal(admissionFor(idle), "all");
  assert.equal(admissionFor({ ...idle, queuedBytes: 4_000_000 }), "all");
  assert.equal(admissionFor({ ...idle, queuedBytes: 4_000_001 }), "finish");
  assert.equal(admissionFor({ ...idle, commitsBehind: true }), "finish");
  assert.equal(admissionFor({ ...idle, commitsBehind: true, commitsFull: true }), "none");
});

test("only a DISCOVER is recognised as the start of a DHCP exchange", () => {
  const anna = { mac: "52:54:00:00:00:0a" };
  assert.equal(isDiscover(encode(ask("DISCOVER", anna)).bytes), true);
  for (const name of ["edk2-x64-pxe-discover", "ipxe-bios-discover", "networkd-discover"]) {
    assert.equal(isDiscover(goldenPacket(name)), true, name);
  }
  for (const packet of [select(anna, "10.77.0.200"), ask("RELEASE", anna), ask("INFORM", anna)]) {
    assert.equal(isDiscover(encode(packet).bytes), false);
  }
  for (let length = 0; length < 242; length += 1) assert.equal(isDiscover(new Uint8Array(length)), false);
});
