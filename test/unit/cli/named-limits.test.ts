import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { describeError } from "../../../server/cli/output/errors.ts";
import { parseConfig } from "../../../server/state/config/load.ts";
import { readSettings } from "../../../server/state/model/settings/settings.ts";
import { headDirectory } from "./fake-head.ts";
import { provision } from "./in-process.ts";

const letters = (count: number): string => "a".repeat(count);
const path = (length: number): string => `/${letters(99)}`.repeat(11).slice(0, length);
const named = (limit: number): RegExp => new RegExp(`\\b${String(limit).replace(/\B(?=\d{3}$)/, ",?")}\\b`);

describe("a setting at its limit is accepted, and the error for a longer one names the limit", () => {
  const cases: [string, number, (length: number) => unknown][] = [
    ["mount option", 256, (n) => ({ mounts: { "/x": { options: [letters(n)] } } })],
    ["list", 256, (n) => ({ mounts: { "/x": { options: Array.from({ length: n }, () => "ro") } } })],
    ["mount source", 1024, (n) => ({ mounts: { "/x": { source: letters(n) } } })],
    ["mount type", 32, (n) => ({ mounts: { "/x": { type: letters(n) } } })],
    ["mount point", 1024, (n) => ({ mounts: { [path(n)]: {} } })],
    ["path component", 255, (n) => ({ files: { [`/${letters(n)}`]: {} } })],
    ["file system", 1024, (n) => ({ filesystems: { [path(n)]: {} } })],
    ["swap area", 32, (n) => ({ filesystems: { [letters(n)]: {} } })],
    ["owner", 32, (n) => ({ files: { "/x": { owner: letters(n) } } })],
    ["unit", 240, (n) => ({ services: { [`${letters(n)}.service`]: "on" } })],
    ["disk model", 256, (n) => ({ disks: { a: { model: letters(n) } } })],
    ["bond option", 32, (n) => ({ bonds: { b: { options: { [letters(n)]: 1 } } } })],
    ["value of a bond option", 256, (n) => ({ bonds: { b: { options: { primary: letters(n) } } } })],
    ["BMC address", 253, (n) => ({ bmc: { address: letters(n) } })],
    ["BMC user", 256, (n) => ({ bmc: { user: letters(n) } })],
    ["BMC password", 256, (n) => ({ bmc: { password: letters(n) } })],
    ["power program", 64, (n) => ({ bmc: { command: letters(n) } })],
    ["Slurm parameters", 32, (n) => ({ slurm: { parameters: Array.from({ length: n }, () => "Weight=1") } })],
    ["Slurm parameter", 500, (n) => ({ slurm: { parameters: [`Features=${letters(n)}`] } })],
  ];
  for (const [name, limit, settings] of cases)
    it(name, () => {
      assert.ok("settings" in readSettings(settings(limit)));
      const read = readSettings(settings(limit + 1));
      assert.match("errors" in read ? (read.errors[0]?.message ?? "") : "accepted", named(limit));
    });
});

describe("the error for a value of the configuration that is too long names the limit", () => {
  const base = { interface: "eth1", address: "10.0.1.1", subnet: "10.0.1.0/24", pool: "10.0.1.8-10.0.1.9" };
  const cases: [number, object][] = [
    [15, { interface: letters(16) }],
    [63, { domain: `${letters(64)}.lan` }],
    [63, { image: letters(64) }],
    [32, { image: `a:${letters(33)}` }],
    [1024, { exports: { [`/srv${path(1024)}`]: {} } }],
  ];
  for (const [limit, values] of cases)
    it(`${Object.keys(values).join()}: ${limit}`, () => {
      assert.throws(
        () => parseConfig(JSON.stringify({ ...base, ...values }), "head.yaml"),
        (error) => named(limit).test(describeError(error)),
      );
    });
});

it("add-node names the limits of its flags", async (t) => {
  const { config } = headDirectory(t);
  for (const [limit, ...flags] of [
    [63, "--image", letters(64)],
    [255, "--client-id", `text:${letters(256)}`],
    [255, "--relay-port", `sw/${letters(256)}`],
  ] as const) {
    const { status, stderr } = await provision(["add-node", "n1", ...flags, "--config", config]);
    assert.notEqual(status, 0);
    assert.match(stderr, named(limit));
  }
});
