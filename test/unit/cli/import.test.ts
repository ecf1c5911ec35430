import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { describe, it } from "node:test";
import { temporaryDirectory } from "../../support/temporary.ts";
import { provision } from "./fake-head.ts";

const fixtures = resolve(import.meta.dirname, "../import/fixtures");

describe("provision import", () => {
  it("prints a cluster file, and names on standard error what it does not say", async () => {
    const { status, stdout, stderr } = await provision([
      "import",
      "--from",
      "csv",
      join(fixtures, "nodes.csv"),
    ]);
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^version: 1\ngroups:\n {2}compute: \{\}\n/);
    assert.match(stderr, /nodes\.csv:1: lost: Asset tag, column 9: this column was not recognized/);
  });

  it("writes it to a file, with nothing on standard output", async (t) => {
    const output = join(temporaryDirectory(t), "cluster.yaml");
    const words = ["import", "--from", "isc", join(fixtures, "dhcpd.conf"), "--output", output];
    const { status, stdout } = await provision(words);
    assert.deepEqual([status, stdout], [0, ""]);
    assert.match(readFileSync(output, "utf8"), /^version: 1\n/);
  });

  it("--strict fails and writes nothing if anything was not taken over", async (t) => {
    const output = join(temporaryDirectory(t), "cluster.yaml");
    const some = await provision([
      "import",
      "--from",
      "dnsmasq",
      join(fixtures, "dnsmasq.conf"),
      "--strict",
      "--output",
      output,
    ]);
    assert.deepEqual([some.status, existsSync(output)], [1, false]);
    const all = await provision([
      "import",
      "--from",
      "dnsmasq",
      join(fixtures, "dnsmasq-hosts"),
      "--strict",
      "--output",
      output,
    ]);
    assert.deepEqual([all.status, existsSync(output)], [0, true]);
  });

  it("prints both as JSON", async () => {
    const { stdout } = await provision([
      "import",
      "--from",
      "warewulf",
      join(fixtures, "nodes.conf"),
      "--json",
    ]);
    const { cluster, leftOut } = JSON.parse(stdout) as { cluster: string; leftOut: { line: number }[] };
    assert.match(cluster, /^version: 1\n/);
    assert.equal(leftOut[0]?.line, 3);
    assert.doesNotMatch(stdout, /hunter2/);
  });

  it("refuses a file that it cannot read", async () => {
    const { status, stderr } = await provision(["import", "--from", "isc", join(fixtures, "nodes.conf")]);
    assert.equal(status, 2);
    assert.match(stderr, /nodes\.conf is not an ISC dhcpd file/);
    assert.equal((await provision(["import", "--from", "csv", "/nowhere"])).status, 1);
    assert.equal((await provision(["import", "--from", "xml", "/nowhere"])).status, 2);
  });
});
