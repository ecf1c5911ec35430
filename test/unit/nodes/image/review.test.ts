import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { imageOperations } from "../../../../server/nodes/image/operations.ts";
import { tagVersion } from "../../../../server/nodes/image/tagging.ts";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { addKernelVersion } from "../../../support/images/image-versions.ts";
import { headDirectory } from "../../cli/fake-head.ts";
import { provision } from "../../cli/in-process.ts";

const withDriver = { release: "6.1", modules: { "updates/fabric.ko": [] } };

function storeOf(t) {
  const { directory, config } = headDirectory(t);
  const store = join(directory, "images");
  const catalog = createImageCatalog(store);
  const notes = [];
  const options = { store, onProgress: () => {}, onNote: (note) => notes.push(note), signal: t.signal };
  return {
    notes,
    add: (...args) => addKernelVersion(store, ...args),
    run: (...words) => provision([...words, "--config", config]),
    build: (reference, tag = "current") =>
      tagVersion({ version: catalog.find(reference) }, { ...options, tag }),
    current: () => `work@${catalog.find("work")?.version}`,
  };
}

test("a first build names the drivers that it has lost against its base", async (t) => {
  const { add, build, notes, current } = storeOf(t);
  const base = add("rack", 2, "current", withDriver);
  const first = add("work", 1, undefined, { release: "6.2", source: `from ${base}` });
  await build(first);
  assert.equal(current(), first);
  assert.match(notes.join(), /lacks these drivers for its kernel 6\.2: fabric/);
});

const passwd = (id) => ({ release: "6.1", files: { "etc/passwd": `web:x:${id}:0:::\n` } });
for (const [loss, before, after, message] of [
  ["a driver", withDriver, { release: "6.2" }, /lacks these drivers .*fabric/],
  ["an ID", passwd(998), passwd(999), /web \(UID 998 -> 999\)/],
  [
    "edits",
    { release: "6.1", source: "shell in work@20200101-00000000" },
    { release: "6.1" },
    /shell-image made/,
  ],
] as const) {
  test(`a version that loses ${loss} becomes current only by force`, async (t) => {
    const { add, build, run, current } = storeOf(t);
    const [old, next] = [add("work", 2, "current", before), add("work", 1, undefined, after)];
    await assert.rejects(build(next), { hint: new RegExp(`promote-image ${next} --force$`) });
    assert.equal((await run("promote-image", next, "--tag", "canary")).status, 0);
    for (const words of [["work:canary"], [next], [next, "--dry-run"]]) {
      const { status, stderr } = await run("promote-image", ...words);
      assert.equal(status, 1);
      assert.match(stderr, message);
      assert.ok(stderr.includes(`provision promote-image ${next} --force`));
    }
    assert.equal(current(), old);
    assert.match((await run("promote-image", "work:canary", "--force")).stdout, message);
    assert.equal(current(), next);
  });
}

test("a rollback needs no force, but a canary at an earlier version does", async (t) => {
  const { add, run, current } = storeOf(t);
  const old = add("work", 3, "current", { release: "6.0" });
  await run("promote-image", old, "--tag", "canary");
  const next = add("work", 2, "current", withDriver);
  assert.equal((await run("promote-image", "work:canary")).status, 1);
  assert.match((await run("promote-image", old)).stdout, /^warning: .*fabric$/m);
  await run("promote-image", next);
  assert.equal((await run("rollback-image", "work")).status, 0);
  assert.equal(current(), old);
});

test("the dashboard's plan shows the losses, and only its check box accepts them", () => {
  const button = imageOperations["POST /api/v1/images/promote"].buttons["promote-image"];
  const forces = (box, isPlan) =>
    button.input((name) => (name === "force" ? box : "work:canary"), isPlan).force;
  assert.deepEqual([forces("", true), forces("", false), forces("on", false)], [true, false, true]);
  assert.deepEqual(button.outcome({ lines: ["moved"] }).options, []);
  assert.equal(button.outcome({ lines: ["moved"], warnings: ["lost"] }).options[0].name, "force");
});
