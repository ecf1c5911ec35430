import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { moveTag } from "../../server/nodes/image/tags.ts";
import type { Mac } from "../../server/base/lib/mac.ts";
import { hostArchitecture } from "../../server/state/model/image-architecture.ts";
import type { ClusterNode } from "../../server/state/model/node.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { serveHead } from "../support/head/served-head.ts";

const [first, second] = ["20260102-11111111", "20260103-22222222"];
const mac = "52:54:00:00:00:01" as Mac;

/** A head with one node, whose firmware has requested an address. The head's own mexec is the text "head". */
async function headWithMachine(t: TestContext, architecture: string) {
  const head = await serveHead(t);
  const { core } = head;
  const empty = new Uint8Array();
  core.nodeFiles.programs = async () => ({
    agent: empty,
    storage: empty,
    mon: empty,
    head: empty,
    migration: empty,
    hardware: empty,
    mexec: Buffer.from("head"),
  });
  writeImageVersions(core.config.imageStore, [first, second], architecture);
  const promote = (version: string): void =>
    moveTag(core.config.imageStore, "debian-13", { atMs: 1, tag: "current", version });
  promote(first);
  await head.run("add-node", "n1", "--mac", mac);
  const firmware = architecture === "arm64" ? "uefi-arm64" : "uefi-x64";
  core.tracker.record({ kind: "offered", mac, atMs: Date.now(), client: "firmware", firmware });
  return { ...head, promote, node: core.directory.byName("n1") as ClusterNode };
}

test("a boot and its live updates keep their version when the tag moves", async (t) => {
  const { core, node, promote } = await headWithMachine(t, hostArchitecture);
  const of = t.mock.method(core.nodeFiles, "of");
  const current = t.mock.method(core.nodeFiles, "current");
  assert.match(core.bootScripts.beginBoot({ mac }, node.ip), new RegExp(first));
  promote(second);
  const subject = { mac, atMs: Date.now() };
  core.tracker.record({
    kind: "kernel",
    ...subject,
    file: `debian-13@${first}`,
    bytes: 1,
    durationMs: 1,
    via: "http",
  });
  const files = await core.overlay(node, "0".repeat(64));
  assert.equal(of.mock.calls[0]?.arguments[2].image?.version, first);

  core.tracker.record({ kind: "up", ...subject });
  const installed = JSON.parse(Buffer.from(files.at(-1)?.content ?? []).toString());
  await core.liveUpdates.reported(node, installed);
  assert.deepEqual((await core.liveUpdates.stateOf(node, core.bootPlans.planOf(node)))?.rebootFor, ["image"]);
  assert.equal(current.mock.calls[0]?.arguments[3]?.version, first);
});

test("without a cross compiler a node gets no mexec, until one is installed", async (t) => {
  const { core, node, run } = await headWithMachine(t, hostArchitecture === "amd64" ? "arm64" : "amd64");
  const mexec = async () =>
    (await core.overlay(node)).find(({ path }) => path === "/usr/lib/provision/mexec");
  const { PATH } = process.env;
  t.after(() => (process.env["PATH"] = PATH));
  process.env["PATH"] = "/nonexistent";
  assert.equal(await mexec(), undefined);
  assert.match(await run("why", "n1"), /cannot run jobs: .*apt-get install gcc-\S+ libc6-dev-\w+-cross/s);

  process.env["PATH"] = PATH;
  const later = performance.now() + 60_000;
  t.mock.method(performance, "now", () => later);
  assert.equal(Buffer.from((await mexec())?.content ?? []).toString("latin1", 1, 4), "ELF");
  assert.doesNotMatch(await run("why", "n1"), /cannot run jobs/);
});
