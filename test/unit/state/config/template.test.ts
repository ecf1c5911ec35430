import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "yaml";
import { z } from "zod";
import { described, documentationOf } from "../../../../server/base/lib/described.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { configSchema } from "../../../../server/state/config/schema.ts";
import { renderConfigFile } from "../../../../server/state/config/template.ts";

const network = { interface: "eth1", address: "10.0.1.1", subnet: "10.0.1.0/24" };

test("a new file sets only the given keys, and those in which a new cluster differs from the defaults", () => {
  const text = renderConfigFile({ ...network, domain: "a: b\n\n# c", headAgent: false, ports: { http: 80 } });
  assert.deepEqual(parse(text), {
    version: 1,
    ...network,
    domain: "a: b\n\n# c",
    cluster: { users: "1000-60000", rootJobs: false, agent: false, gossipSlowdown: 1 },
    imageIpxe: true,
    nicNumbering: "firmware-order",
    smallInitrds: true,
    recovery: { netconsole: true, powerCycle: true },
    ports: { dhcp: 67, bootServer: 4011, tftp: 69, http: 80, nfs: 2049, logs: 8514 },
  });
});

test("every key is in the file, and the file is valid if all examples are uncommented", () => {
  const blocks = renderConfigFile(network).trim().split("\n\n").slice(1);
  const entries = blocks.map((block) => {
    const lines = block.split("\n").map((line) => line.replace(/^# /, ""));
    return lines.slice(lines.findLastIndex((line) => !line.startsWith(" "))).join("\n");
  });
  const text = entries.join("\n");
  assert.deepEqual(Object.keys(parse(text)), Object.keys(configSchema.shape));
  const config = parseConfig(text, "head.yaml");
  assert.equal(config.networks[0].router, network.address);
  assert.equal(config.api.tls?.key, "/etc/provision/api.key");
});

test("the comments hold each description in full, in lines that fit an editor", () => {
  const text = renderConfigFile(network);
  const unwrapped = text.replaceAll(/\n# +/g, " ");
  for (const field of Object.values(configSchema.shape))
    assert.ok(unwrapped.includes(documentationOf(field)?.description.replaceAll(/\n */g, " ") ?? ""));
  assert.match(text, /^# keep: the number of untagged versions to retain\.$/m);
  for (const line of text.split("\n"))
    assert.ok(line.length <= 122 && line.split("`").length % 2 === 1, line);
});

test("two keys cannot describe the same schema, because one description would be lost", () => {
  const shared = described(z.string(), "The first key.");
  assert.throws(() => described(shared, "The second key."), /already describes another key/);
});
