import assert from "node:assert/strict";
import { test } from "node:test";
import { generateBmcPassword } from "../../../../server/nodes/bmc/password.ts";
import type { BmcSetupResponse } from "../../../../server/state/model/responses/bmc.ts";
import { serveHead } from "../../../support/head/served-head.ts";

test("passwords differ, and pass the vendors' rules", () => {
  const passwords = Array.from({ length: 200 }, generateBmcPassword);
  assert.equal(new Set(passwords).size, 200);
  for (const password of passwords) {
    assert.match(password, /^(?=.*[a-z])(?=.*[A-Z])(?=.*\d)(?=.*[_+.])[a-zA-Z][\w+.]{15}$/);
    assert.doesNotMatch(password, /(.)\1|abc|234/i);
  }
});

test("a setting that would make a BMC unreachable, or take another's address or account, is never carried out", async (t) => {
  const management =
    "management: { interface: eth8, address: 10.16.0.1, subnet: 10.16.0.0/24, pool: 10.16.0.200-10.16.0.250 }";
  const others = "switches: { sw1: { address: 10.16.0.2, credentials: /none } }\ndns: [10.16.0.53]";
  const { run, write, refuse } = await serveHead(t, `${management}\n${others}`);
  const cases: [settings: string, expected: RegExp][] = [
    ["address=10.16.0.{ip4}", /^waiting: the node is not up/],
    ["address=10.20.0.5 prefixLength=24 gateway=10.20.0.1 vlan=7", /^waiting/],
    ["user=admin", /^failed: .*needs an IPv4 address/],
    ["address={name}-bmc", /^failed: .*needs an IPv4 address/],
    ["address=10.20.0.6", /in no network of the head; set bmc.prefixLength/],
    ["address=10.20.0.255 prefixLength=24", /not a host address/],
    ["address=10.16.0.7 gateway=10.17.0.1", /gateway 10.17.0.1 is not in 10.16.0.0\/24/],
    ["address=10.16.0.201", /in the DHCP pool/],
    ["address=10.16.0.1", /address of the head/],
    ["address=10.9.{ip3}.{ip4}", /address of the node/],
    ["address=10.16.0.8", /address of the BMC of n12/],
    ["address=10.16.0.8", /address of the BMC of n11/],
    ["address=10.16.0.9 driver=wol", /does not work with bmc.driver=wol/],
    [`address=10.16.0.10 user=provision password=@${write("password", "x")}`, /would replace the password/],
    ["address=10.16.0.2", /^failed: .*address of the switch sw1/],
    ["address=10.16.0.53", /address of a DNS server/],
    ["address=10.16.0.17 gateway=10.16.0.17", /address of the gateway/],
    ["address=10.16.0.18 port=624", /address of the BMC of n19/],
    ["address=10.16.0.18", /address of the BMC of n18/],
  ];
  await run("add-group", "rack", "--setting", "bmc.configure=true");
  for (const [index, [settings]] of cases.entries()) {
    const flags = settings.split(" ").flatMap((each) => ["--setting", `bmc.${each}`]);
    await run("add-node", `n${index + 1}`, "--group", "rack", "--ip", `10.9.0.${index + 101}`, ...flags);
  }
  const { nodes } = JSON.parse(await run("bmc", "status", "--json")) as { nodes: BmcSetupResponse[] };
  for (const [index, [, expected]] of cases.entries())
    assert.match(`${nodes[index]?.state}: ${nodes[index]?.detail}`, expected);
  assert.match(await run("why", "n8"), /the setup of its BMC has failed: 10.16.0.201 is in the DHCP pool/);
  assert.match(await run("power", "status", "n1", "--json"), /the BMC has not been set up yet/);
  assert.match(await refuse("bmc", "password", "n1"), /no account of its own/);
  assert.match(await refuse("set-node", "n1", "--setting", "bmc.vlan=4095"), /from 0 to 4094/);
  const reservation = ["--setting", "bmc.mac=02:00:00:00:00:01", "--setting", "bmc.address=10.16.0.2"];
  assert.match(await refuse("add-node", "reserved", ...reservation), /address of the switch sw1/);
});
