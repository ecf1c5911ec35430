import assert from "node:assert/strict";
import { test } from "node:test";
import { assignsAddress } from "../../../server/standby/doctor.ts";

test("the moving address is found in the files of each network manager", () => {
  for (const line of [
    "  address 10.0.0.1",
    "  address 10.0.0.1/24",
    "Address=10.0.0.1/24",
    "address1=10.0.0.1/24,10.0.0.254",
    "  addresses: [10.0.0.1/24]",
  ])
    assert.ok(assignsAddress(`# eth1\n${line}\n`, "10.0.0.1"), line);
});

test("a gateway, a name server, a comment and a longer address do not count", () => {
  for (const line of [
    "  gateway 10.0.0.1",
    "address1=10.0.0.2/24,10.0.0.1",
    "  addresses: [10.0.0.1]",
    "# address 10.0.0.1/24",
    "Address=110.0.0.1/24",
    "  address 10.0.0.11",
  ])
    assert.ok(!assignsAddress(line, "10.0.0.1"), line);
});
