import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import { managementChecks } from "../../../../server/network-services/management/doctor.ts";
import type { Contact } from "../../../../server/state/model/contact.ts";
import type { StatusResponse } from "../../../../server/state/model/responses/head.ts";
import { serveHead } from "../../../support/head/served-head.ts";

test("a node's BMC on the nodes' network is reported until it appears on the management network", async (t) => {
  const { core, run } = await serveHead(
    t,
    "management: { interface: eth8, address: 10.16.0.1, subnet: 10.16.0.0/16 }",
  );
  await run("add-group", "rack", "--setting", "bmc.address=10.16.1.{ip4}");
  const request = (index: number, agoMs: number): Contact => ({
    protocol: "DHCP",
    atMs: Date.now() - agoMs,
    mac: `02:00:00:00:02:0${index}` as Mac,
    address: `10.9.255.20${index}`,
    request: "REQUEST",
    outcome: "answered",
    detail: "ACK",
  });
  for (const index of [1, 2, 3])
    await run("add-node", `n${index}`, "--group", "rack", "--setting", `bmc.mac=02:00:00:00:02:0${index}`);
  // The BMC of n2 belongs on the nodes' network, and that of n3 has not renewed its lease.
  await run("set-node", "n2", "--setting", "bmc.address=10.9.1.2");
  for (const contact of [request(1, 5000), request(2, 5000), request(3, 30 * 86_400_000)])
    core.tracker.contacts.note(contact);
  const warnings = async (): Promise<string[]> => {
    const status = JSON.parse(await run("status", "--json")) as StatusResponse;
    const checks = managementChecks({ config: core.config, searchPath: "", status });
    return checks.filter(({ name }) => name === "bmc network").map(({ message }) => message);
  };
  assert.match(await run("why", "n1"), /its BMC 02:00:00:00:02:01 has requested .* and got 10.9.255.201/);
  assert.match((await warnings()).join(), /^the BMCs of n1 have requested an address on the nodes' network/);

  core.unknownBmcs.note("management", request(1, 0));
  assert.deepEqual(await warnings(), []);
  assert.doesNotMatch(await run("why", "n1"), /its BMC 02/);
});

test("why reports a BMC whose reserved address another device has, until it gets an offer", async (t) => {
  const { core, run } = await serveHead(t);
  const mac = "02:00:00:00:02:01" as Mac;
  await run("add-node", "n1", "--setting", `bmc.mac=${mac}`, "--setting", "bmc.address=10.9.1.1");
  const request = {
    protocol: "DHCP",
    atMs: Date.now(),
    mac,
    address: undefined,
    request: "DISCOVER",
  } as const;
  core.unknownBmcs.note("management", { ...request, outcome: "failed", detail: "address-in-use" });
  assert.match(await run("why", "n1"), /its BMC gets no address, because another device has 10.9.1.1/);
  core.unknownBmcs.note("management", { ...request, outcome: "answered", detail: "OFFER" });
  assert.doesNotMatch(await run("why", "n1"), /another device/);
});
