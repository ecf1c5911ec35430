import assert from "node:assert/strict";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { writeBundle } from "../../packaging/bundle.ts";
import { freeUdpPort, snmpSecrets, startSwitch } from "../support/hardware/snmp-switch.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

// The bundle runs net-snmp in strict mode, for which it was not written.
test("the packaged bundle loads net-snmp on demand, and reads a switch by SNMP v2c and v3", async (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  await writeBundle(directory);
  const chunks = globSync(`${directory}/*.js`).filter((file) =>
    readFileSync(file, "utf8").includes("node_modules/net-snmp/"),
  );
  assert.deepEqual(
    chunks.map((file) => basename(file).split("-")[0]),
    ["snmp"],
  );
  const { readSwitch } = await import(chunks[0]);
  const [port, mac] = [await freeUdpPort(), "52:54:00:00:00:01"];
  await startSwitch(t, undefined, { udpPort: port, ports: { swp1: [mac] } });
  for (const [version, text] of Object.entries(snmpSecrets)) {
    const credentials = join(directory, version);
    writeFileSync(credentials, text, { mode: 0o600 });
    const {
      ports: [{ name, macs }],
    } = await readSwitch({ address: "127.0.0.1", port, credentials }, new AbortController().signal);
    assert.deepEqual([name, [...macs]], ["swp1", [mac]], version);
  }
});
