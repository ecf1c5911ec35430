import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { KnownCertificates } from "../../../../server/nodes/power/redfish/certificates.ts";
import { RedfishMock, selfSigned } from "../../../support/hardware/redfish-mock.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { headWith } from "./power-fixture.ts";

const flags = (settings: string): string[] =>
  settings.split(" ").flatMap((each) => ["--setting", `bmc.${each}`]);

test("two spellings of one BMC are one BMC", async (t) => {
  const { run, core } = await headWith(t);
  // These nodes have no bmc.user, so nothing is sent to any address.
  await run("add-node", "n[1-2]");
  const areSame = async (first: string, second: string): Promise<boolean> => {
    await run("set-node", "n[1-2]", "--unset", "bmc");
    await run("set-node", "n1", ...flags(first));
    await run("set-node", "n2", ...flags(second));
    const { nodes } = await core.useCases.power.status("n[1-2]");
    return nodes.every(({ error }) => error?.startsWith("the same BMC is set"));
  };
  const redfish = "driver=redfish address=127.0.0.1";
  for (const [first, second] of [
    ["address=127.0.0.1", "address=127.0.0.1 port=623"],
    ["address=127.0.0.1", "address=127.0.0.1:623"],
    ["address=127.0.0.1", "address=::FFFF:127.0.0.1"],
    ["address=::1", "address=[0:0:0:0:0:0:0:0001]"],
    ["address=localhost", "address=LocalHost."],
    [redfish, `${redfish} port=443`],
    [redfish, "address=127.0.0.1 port=623"],
    [redfish, "address=https://127.0.0.1/"],
    [`${redfish} port=9`, "address=HTTPS://127.0.0.1:9/redfish/v1/"],
    [redfish, `${redfish} system=1`],
    [`${redfish} system=1`, `${redfish} system=/redfish/v1/Systems/1/`],
  ] as const)
    assert.ok(await areSame(first, second), `${first} and ${second}`);
  assert.ok(!(await areSame("address=127.0.0.1", "address=127.0.0.1 port=9")));
  assert.ok(!(await areSame(`${redfish} port=9 system=1`, `${redfish} port=9 system=2`)));
});

test("another spelling of the address does not accept a changed certificate", async (t) => {
  const mock = new RedfishMock();
  const { run } = await headWith(t, mock);
  await run("set-node", "n1", "--unset", "bmc", ...flags(`address=https://127.0.0.1:${mock.port}/`));
  assert.match(await run("power", "status", "n1"), /n1 +on/);
  mock.useCertificate(selfSigned());
  await run("set-node", "n1", ...flags("address=::ffff:7f00:1"), ...flags(`port=${mock.port}`));
  assert.match(await run("power", "status", "n1", "--json"), /has changed/);
});

test("fingerprints that release 6fbfaa9 stored under another spelling are still used", (t) => {
  const directory = join(temporaryDirectory(t), "bmc-certificates");
  mkdirSync(directory);
  const endpoints = {
    "10.0.9.1:443": "10.0.9.1:443",
    "[fd00:0:0::09]:443": "[fd00::9]:443",
    "n1-bmc.:8443": "n1-bmc:8443",
  };
  for (const stored of Object.keys(endpoints))
    writeFileSync(join(directory, `${stored}.sha256`), `of ${stored}\n`);
  const known = new KnownCertificates(directory);
  for (const [stored, canonical] of Object.entries(endpoints))
    assert.equal(known.get(canonical), `of ${stored}`);
  known.set("[fd00::9]:443", "accepted");
  assert.equal(known.get("[fd00::9]:443"), "accepted");
});
