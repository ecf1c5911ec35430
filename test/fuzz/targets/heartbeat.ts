import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { claimedNodeId, decodeDatagram, encodeDatagram } from "../../../common/heartbeat.ts";
import { heartbeatSchema } from "../../../server/state/model/node-reports.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const secret = "0".repeat(64);
const key = secret;
const otherKey = "1".repeat(64);
const tagBytes = 16;

const load = {
  average: [0, 0.5, 1] as [number, number, number],
  runnable: 1,
  memoryAvailableBytes: 1024,
  cpuBusy: 0.5,
};

/** Datagrams between an agent and the head. Each input is also tried with a valid tag, so that it reaches the parser and the schema. */
export const heartbeatDatagram: FuzzTarget = {
  name: "heartbeat-datagram",
  seeds: [
    encodeDatagram(
      "heartbeat",
      1,
      { run: "01", sequence: 7, basedOn: 3, uptimeSeconds: 5, load, filesVersion: "a" },
      key,
    ),
    encodeDatagram("reply", 1, { run: "01", sequence: 7, next: "current", membersVersion: "a" }, key),
  ].map((datagram) => new Uint8Array(datagram.subarray(0, -tagBytes))),
  words: ["null", "-1", "1e999", "[]", "{}", '"__proto__":1,', "\\ud800"].map(
    (text) => new Uint8Array(Buffer.from(text)),
  ),
  longest: 2048,
  rooms: ["/common/heartbeat", "/common/keyed-digest"],
  run: (bytes) => {
    const tag = createHmac("sha256", secret).update(bytes).digest().subarray(0, tagBytes);
    const signed = Buffer.concat([bytes, tag]);
    for (const kind of ["heartbeat", "reply"] as const)
      for (const datagram of [Buffer.from(bytes), signed])
        assert.equal(decodeDatagram(kind, datagram, otherKey), undefined);
    const sent = decodeDatagram("heartbeat", signed, key);
    assert.ok(sent === undefined || decodeDatagram("reply", signed, key) === undefined, "it has one kind");
    const { data: heartbeat } = heartbeatSchema.safeParse(sent);
    if (heartbeat === undefined) return;
    const again = encodeDatagram("heartbeat", claimedNodeId(signed) ?? assert.fail(), heartbeat, key);
    assert.equal(JSON.stringify(decodeDatagram("heartbeat", again, key)), JSON.stringify(heartbeat));
  },
};
