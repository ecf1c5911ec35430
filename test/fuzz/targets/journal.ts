import assert from "node:assert/strict";
import { parseJournalLine } from "../../../server/network-services/logs/journal-json.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const encoded = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));

/** Lines of `journalctl --output=json`, as a node sends them. */
export const journalLine: FuzzTarget = {
  name: "journal-line",
  seeds: [
    '{"__CURSOR":"s=1;i=2","__REALTIME_TIMESTAMP":"1700000000000000","PRIORITY":"3","_PID":"1","UNIT":"a","MESSAGE":"b"}',
    '{"__REALTIME_TIMESTAMP":"1","MESSAGE":[27,91],"_COMM":["a",[255]],"_SYSTEMD_UNIT":null}',
  ].map(encoded),
  words: ["null", "[]", "[[", "-1", "1e99", '"99999999999999999999"', String.raw`\n`].map(encoded),
  longest: 1000,
  rooms: ["/server/network-services/logs/"],
  run: (bytes) => {
    const entry = parseJournalLine(Buffer.from(bytes).toString());
    if (entry === undefined) return;
    assert.ok(!Number.isNaN(new Date(entry.atMs).getTime()) && entry.priority >= 0 && entry.priority <= 7);
    assert.equal(typeof entry.message, "string");
    assert.doesNotMatch(entry.cursor ?? "", /\s/);
  },
};
