import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { moveTag } from "../../server/nodes/image/tags.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { createRack } from "../support/network/netns.ts";

const [old, current] = ["20260101-00000001", "20260102-00000002"];

test("users can enter a stored version only while a node needs its directory", async (t) => {
  const directory = temporaryDirectory(t);
  const rack = await createRack({ clients: [] });
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
  });
  const store = join(directory, "images");
  writeImageVersions(store, [old, current]);
  const place = join(store, "debian-13", current);
  const rootFile = { squashfsBytes: 8192, verity: { rootHash: "a".repeat(64), dataBytes: 4096 } };
  const manifest = { ...JSON.parse(readFileSync(join(place, "manifest.json"), "utf8")), ...rootFile };
  writeFileSync(join(place, "manifest.json"), JSON.stringify(manifest));
  moveTag(store, "debian-13", { atMs: 0, tag: "current", version: current });
  const open = (): string[] =>
    [old, current].filter((version) => (statSync(join(store, "debian-13", version)).mode & 0o077) !== 0);
  const run = async (...words: string[]): Promise<void> => {
    const { exitCode, stderr } = await head.provision(...words);
    assert.equal(exitCode, 0, stderr);
  };
  assert.deepEqual(open(), [old, current]);

  await head.start();
  await run("add-node", "n1", "--mac", "52:54:00:77:00:01");
  await run("render", "n1");
  assert.deepEqual(open(), []);

  await run("set-node", "n1", "--setting", "root=nfs-directory");
  await run("render", "n1");
  assert.deepEqual(open(), [current]);
  await head.stop();
  await head.start();
  assert.deepEqual(open(), [current]);
});
