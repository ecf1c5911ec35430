import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readCredentials } from "../../../../server/nodes/discovery/credentials.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("a switch's credentials may have Latin-1 in a comment, and the error for a value names the encoding", async (t) => {
  const file = join(temporaryDirectory(t), "snmp.yaml");
  const read = (text: string) => {
    writeFileSync(file, text, { encoding: "latin1", mode: 0o600 });
    return readCredentials(file);
  };
  assert.deepEqual(await read("# Müller\ncommunity: public\n"), { community: "public" });
  await assert.rejects(
    read("community: größe\n"),
    /snmp\.yaml has a value whose encoding is not UTF-8 \(line 1\)$/,
  );
});
