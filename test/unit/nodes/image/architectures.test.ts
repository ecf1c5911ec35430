import assert from "node:assert/strict";
import { readlinkSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { moveTag } from "../../../../server/nodes/image/tags.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import { hostArchitecture, imageArchitectures } from "../../../../server/state/model/image-architecture.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { serveHead } from "../../../support/head/served-head.ts";

const [x0, x1, x2] = ["20260101-00000000", "20260102-11111111", "20260103-22222222"];
const [a0, a1, a2] = ["20260101-aaaaaaaa", "20260102-bbbbbbbb", "20260103-cccccccc"];

/** A head whose image has three versions for each architecture. The oldest of each is current. */
async function mixedHead(t: TestContext) {
  const head = await serveHead(t);
  const { catalog, config } = head.core;
  writeImageVersions(config.imageStore, [x0, x1, x2]);
  writeImageVersions(config.imageStore, [a0, a1, a2], "arm64");
  const tag = (name: string, ...versions: string[]): void => {
    for (const version of versions) moveTag(config.imageStore, "debian-13", { atMs: 1, tag: name, version });
  };
  tag("current", a0);
  const resolve = (reference = "debian-13") =>
    imageArchitectures.map((each) => catalog.find(reference, each)?.version);
  return { ...head, catalog, tag, resolve, directory: join(config.imageStore, "debian-13") };
}

test("a tag has one version for each architecture, and the first keeps the plain link", async (t) => {
  const { catalog, tag, resolve, directory, run } = await mixedHead(t);
  assert.deepEqual(resolve(), [x0, a0]);
  assert.equal(catalog.find("debian-13")?.architecture, hostArchitecture);
  assert.equal(readlinkSync(join(directory, "current")), x0);
  assert.deepEqual(resolve(`debian-13@${a1}`), [undefined, a1]);
  tag("canary", a1);
  assert.equal(catalog.find("debian-13:canary")?.version, a1);
  tag("canary", x1, a2);
  assert.deepEqual(resolve("debian-13:canary"), [x1, a2]);
  assert.equal(readlinkSync(join(directory, "canary")), a2);
  assert.match(await run("list-images"), new RegExp(`${a0} +current +arm64 .* site`));
});

test("promoting a tag moves every architecture, or none if one is incomplete", async (t) => {
  const { tag, resolve, directory, run, refuse } = await mixedHead(t);
  tag("canary", x1, a1);
  assert.match(await run("promote-image", "debian-13:canary", "--dry-run"), /amd64.*\n.*arm64/);
  assert.deepEqual(resolve(), [x0, a0]);
  await run("promote-image", "debian-13:canary");
  assert.deepEqual(resolve(), [x1, a1]);
  tag("canary", x2, a2);
  rmSync(join(directory, a2, "vmlinuz"));
  assert.match(await refuse("promote-image", "debian-13:canary"), /is incomplete/);
  writeFileSync(join(directory, a2, "manifest.json"), "");
  assert.match(await refuse("promote-image", "debian-13:canary"), /is damaged/);
  assert.deepEqual(resolve(), [x1, a1]);
  assert.match(
    await run("promote-image", "debian-13:canary", "--architecture", "amd64"),
    new RegExp(`\\(arm64\\): stays at ${a1}`),
  );
  assert.deepEqual(resolve(), [x2, a1]);
});

test("a rollback needs the architecture, and follows its history alone", async (t) => {
  const { tag, resolve, directory, run, refuse } = await mixedHead(t);
  tag("current", x1, a1, x2, a2);
  assert.match(await refuse("rollback-image", "debian-13"), /specify which.*--architecture/s);
  writeFileSync(join(directory, a2, "manifest.json"), "");
  await run("rollback-image", "debian-13", "--architecture", "arm64");
  assert.deepEqual(resolve(), [x2, a1]);
  await run("rollback-image", "debian-13", "--architecture", "aarch64");
  assert.match(await refuse("rollback-image", "debian-13", "--architecture", "arm64"), /no earlier version/);
  writeFileSync(join(directory, x2, "manifest.json"), "");
  await run("rollback-image", "debian-13", "--architecture", "amd64");
  assert.deepEqual(resolve(), [x1, a0]);
});

test("a rollback skips the other architecture in a history of an earlier release", async (t) => {
  const { catalog, directory, run } = await mixedHead(t);
  const moves = [x1, a1, x2].map((version) => JSON.stringify({ atMs: 1, tag: "old", version }));
  writeFileSync(join(directory, "history.jsonl"), moves.join("\n"));
  symlinkSync(x2, join(directory, "old"));
  await run("rollback-image", "debian-13", "--tag", "old");
  assert.equal(catalog.find("debian-13:old")?.version, x1);
});

test("collect-images keeps the newest and the way back of each architecture", async (t) => {
  const { catalog, tag, run } = await mixedHead(t);
  const stored = (): string[] =>
    catalog
      .list()
      .map(({ version }) => version)
      .sort();
  tag("current", a1);
  await run("collect-images", "--keep", "1");
  assert.deepEqual(stored(), [x0, x2, a0, a1, a2].sort());
  await run("collect-images", "--keep", "0");
  assert.deepEqual(stored(), [x0, a0, a1].sort());
});

test("one architecture of a tag can be removed unless a machine of it boots the tag", async (t) => {
  const { core, tag, resolve, run, refuse } = await mixedHead(t);
  tag("canary", x1, a1);
  await run("remove-image", "debian-13:canary");
  assert.deepEqual(resolve("debian-13:canary"), [undefined, undefined]);
  const mac = "52:54:00:00:00:01" as Mac;
  await run("add-node", "pi", "--mac", mac);
  core.tracker.record({
    kind: "offered",
    mac,
    atMs: Date.now(),
    client: "firmware",
    firmware: "raspberry-pi",
  });
  assert.match(await refuse("remove-image", `debian-13@${a0}`), /in use: tag current/);
  assert.match(
    await refuse("remove-image", "debian-13:current", "--architecture", "arm64"),
    /in use: set on pi/,
  );
  await run("remove-image", "debian-13:current", "--architecture", "amd64");
  assert.deepEqual(resolve(), [undefined, a0]);
  await run("remove-node", "pi");
  assert.match(
    await refuse("remove-image", "debian-13:current", "--architecture", "arm64"),
    /every image needs a current version/,
  );
  tag("current", x2);
  assert.deepEqual(resolve(), [x2, a0]);
});

test("why does not blame the image for a Raspberry Pi that boots its own files", async (t) => {
  const { core, run } = await serveHead(t);
  const mac = "52:54:00:00:00:01" as Mac;
  await run("add-node", "pi", "--mac", mac);
  core.tracker.record({
    kind: "offered",
    mac,
    atMs: Date.now(),
    client: "firmware",
    firmware: "raspberry-pi",
  });
  assert.doesNotMatch(await run("why", "pi"), /is built for/);
});
