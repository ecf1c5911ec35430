import assert from "node:assert/strict";
import { test } from "node:test";
import { LiveDirectory } from "../../../../server/state/inventory/live-directory.ts";
import { configuredAddresses } from "../../../../server/state/model/node-addresses.ts";
import { dnsNode } from "../../../support/network/dns-scene.ts";

test("a node's configured addresses include its static IPv4 addresses", () => {
  const node = dnsNode(1, "n001", "10.0.1.11", ["dhcp", "10.0.1.111/24", "fd77::11/64"]);
  assert.deepEqual(configuredAddresses(node, new LiveDirectory()), ["10.0.1.11", "10.0.1.111"]);
});
