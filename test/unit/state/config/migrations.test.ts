import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError, formatError } from "../../../../server/base/lib/errors.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { salvageConfig } from "../../../../server/state/config/salvage.ts";

const minimal = "interface: eth1\naddress: 10.0.1.1\nsubnet: 10.0.1.0/24\npool: 10.0.1.200-10.0.1.250\n";

function withNetwork(keys: string): string {
  return `${minimal}networks:\n  - { subnet: 10.0.2.0/24, ${keys} }\n`;
}

test("a removed key changes nothing, and is named with its line", () => {
  for (const value of ["true", "false", "off"]) {
    const { formerKeys = [], ...config } = parseConfig(`${minimal}liveUpdates: ${value}\n`, "head.yaml");
    assert.deepEqual(config, parseConfig(minimal, "head.yaml"));
    assert.deepEqual(formerKeys.map(formatError), [
      "head.yaml:5: liveUpdates: has no effect and can be removed, because running nodes always get changed files",
    ]);
  }
});

test("wire is read as sharedNetwork", () => {
  for (const keys of ["wire: 007", "wire: 007, sharedNetwork: 007"]) {
    const { networks, formerKeys = [] } = parseConfig(withNetwork(keys), "head.yaml");
    assert.equal(networks[1]?.wire, "007");
    assert.deepEqual(formerKeys.map(formatError), [
      "head.yaml:6: networks.0.wire: is now called sharedNetwork",
    ]);
  }
  assert.equal(salvageConfig(`${withNetwork("wire: rack2")}router: nowhere\n`)?.networks[1]?.wire, "rack2");
});

test("a wire that contradicts sharedNetwork is rejected", () => {
  assert.throws(
    () => parseConfig(withNetwork("wire: rack3, sharedNetwork: rack2"), "head.yaml"),
    (error) => error instanceof AppError && error.errors[0]?.path.join(".") === "networks.0.wire",
  );
});
