import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { loadConfig } from "../../../server/state/config/load.ts";
import { addVersion } from "../../support/images/image-versions.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { provision as inProcess } from "./in-process.ts";

/** A named configuration would have to exist. */
const provision = (words: readonly string[]) => inProcess(words, { PROVISION_CONFIG: "" });

const builtOn = (reference: string) => ({
  packagesAtMs: 1,
  base: { from: reference.split("@")[0] ?? "", reference },
});

test("images are listed, collected and removed in a store that has no head", async (t) => {
  const store = temporaryDirectory(t);
  const run = (...words: string[]) => provision([...words, "--image-store", store]);
  const [old, base] = [addVersion(store, "base", 9), addVersion(store, "base", 3, "current")];
  addVersion(store, "work", 2, "current", builtOn(base));
  addVersion(store, "work", 1, "canary", builtOn(base));
  writeFileSync(join(store, "work", `package-${"0".repeat(64)}.deb`), "");
  assert.equal(JSON.parse((await run("list-images", "--json")).stdout).images.length, 4);
  assert.match((await run("remove-image", "base")).stderr, /base is in use: base of the image work/);
  assert.match((await run("remove-image", "work", "--architecture", "arm64")).stderr, /one architecture/);
  assert.match((await run("remove-image", "work", "-n")).stdout, /^(?:would remove: work@.*\n){2}would free/);
  assert.match((await run("list-images")).stdout, /work@.* canary/);
  assert.equal((await run("remove-image", "work")).status, 0);
  assert.deepEqual(readdirSync(store), ["base"]);
  assert.equal((await run("remove-image", "work")).status, 1);
  assert.match((await run("collect-images", "--keep", "0")).stdout, new RegExp(`^${old}\nfreed`));
  writeFileSync(join(store, "base/notes.txt"), "mine");
  await run("remove-image", "base");
  assert.deepEqual(readdirSync(join(store, "base")), [".provision-owned", "notes.txt"]);
  assert.match(
    (await provision(["list-images", "--image-store", `${store}/typo`])).stderr,
    /not a directory/,
  );
});

test("an image with a foreign file or a damaged version stays whole", async (t) => {
  const store = temporaryDirectory(t);
  const remove = () => provision(["remove-image", "work", "--image-store", store]);
  const place = join(store, addVersion(store, "work", 2).replace("@", "/"));
  addVersion(store, "work", 1, "current");
  const before = readdirSync(join(store, "work"));
  writeFileSync(join(place, "mine"), "");
  const { stderr } = await remove();
  assert.match(stderr, /mine was not created by Provision/);
  writeFileSync(join(place, "manifest.json"), "{");
  assert.match((await remove()).stderr, /is damaged/);
  assert.deepEqual(readdirSync(join(store, "work")), before);
});

test("a head refuses to remove an image that it needs, also with --image-store", async (t) => {
  const head = offlineHead(t);
  const store = loadConfig(head.config).imageStore;
  for (const name of ["debian-13", "grouped", "nightly", "unused"]) addVersion(store, name, 1, "current");
  const pinned = addVersion(store, "pinned", 1);
  await head.run("add-group", "some", "--image", "grouped");
  await head.run("add-node", "n1", "--image", pinned, "--loader", "shim");
  appendFileSync(head.config, 'images: { nightly: { schedule: "0 3 * * *" } }\n');
  for (const [name, reason] of [
    ["debian-13", /default image in the configuration; supplies the boot loaders of n1/],
    ["grouped", /set on group some/],
    ["pinned", /set on n1/],
    ["nightly", /on a schedule/],
  ] as const)
    assert.match(await head.failure("remove-image", name, "--image-store", `${store}/.`), reason);
  await head.run("remove-image", "unused");
  assert.equal(existsSync(join(store, "unused")), false);
  assert.match((await head.run("history")).stdout, /remove unused@/);
});

test("an image stays while the configuration names a tag that it does not have yet", async (t) => {
  const head = offlineHead(t);
  addVersion(loadConfig(head.config).imageStore, "work", 1, "canary");
  appendFileSync(head.config, "image: work\n");
  assert.match(await head.failure("remove-image", "work"), /named as work in the configuration/);
});

test("nothing is removed behind the back of a running head with the same store", async (t) => {
  const [running, other] = [offlineHead(t), offlineHead(t)];
  const store = loadConfig(running.config).imageStore;
  addVersion(store, "work", 1, "current");
  // A head is recognized by its arguments, so this process stands in for one.
  const words = ["-c", "echo ready; read line", "provision", "serve", "--config", running.config];
  const child = spawn("sh", words);
  t.after(() => child.kill());
  await once(child.stdout, "data");
  for (const command of [["remove-image", "work"], ["collect-images"]]) {
    const { status, stderr } = await provision([...command, "--image-store", store]);
    assert.deepEqual([status, stderr.includes(`--config ${running.config}`)], [1, true]);
  }
  assert.match((await provision(["list-images", "--image-store", store])).stderr, /a head uses this store/);
  writeFileSync(
    other.config,
    readFileSync(other.config, "utf8").replace(/^imageStore: .*$/m, `imageStore: ${store}`),
  );
  assert.match(await other.failure("remove-image", "work"), /has the same image store/);
  await running.run("remove-image", "work");
});
