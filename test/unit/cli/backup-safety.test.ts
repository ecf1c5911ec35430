import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { resolveRecipe } from "../../../server/nodes/image/recipe.ts";
import { tagVersion } from "../../../server/nodes/image/tagging.ts";
import { createImageCatalog } from "../../../server/nodes/image/versions.ts";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { fstabMounts } from "../../../server/state/store/backups/destination-mounts.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { addVersion } from "../../support/images/image-versions.ts";

const dayMs = 86_400_000;

test("restarts displace no nightly backup, and their own backups are limited", async (t) => {
  const head = offlineHead(t);
  await head.run("add-node", "n1");
  await head.withCore(async ({ database }) => {
    const night = (day) => database.backup(day * dayMs, { kind: "nightly" });
    const [early, nights, starts] = [await database.backup(0), [], []];
    for (let day = 1; day <= 14; day += 1) nights.push(await night(day));
    assert.equal(existsSync(early), false);
    for (let start = 1; start <= 16; start += 1) starts.push(await database.backup(14 * dayMs + start));
    assert.deepEqual(nights.filter(existsSync), nights);
    assert.deepEqual(starts.filter(existsSync), starts.slice(2));
    await night(15);
    assert.deepEqual(nights.filter(existsSync), nights.slice(1));
  });
});

test("a backup records the mount of its destination", async (t) => {
  const head = offlineHead(t);
  const directory = mkdtempSync("/dev/shm/provision-test-");
  t.after(() => rmSync(directory, { recursive: true }));
  await head.run("add-node", "n1");
  await head.run("backup", `${directory}/new/`);
  assert.deepEqual(JSON.parse(readFileSync(join(head.state, "backup-mounts.json"), "utf8")), ["/dev/shm"]);
});

test("a backup goes into an empty mount point only with consent", async (t) => {
  const head = offlineHead(t);
  const [point, link] = [join(head.directory, "offsite"), join(head.directory, "link")];
  await head.run("add-node", "n1");
  mkdirSync(point);
  symlinkSync(point, link);
  head.write("state/backup-mounts.json", JSON.stringify([point]));
  for (const words of [[point], [`${link}/week/`], [`${point}/head.db`, "--force"], [point, "--dry-run"]])
    assert.match(await head.failure("backup", ...words), /offsite is not mounted/);
  assert.deepEqual(readdirSync(point), []);
  await head.run("backup", `${point}-other/`);
  await head.run("backup", point, "--allow-unmounted");
  await head.run("backup", point);
  assert.equal(readdirSync(point).length, 2);
});

test("a nightly backup into an empty mount point is written, and reported", async (t) => {
  const head = offlineHead(t);
  await head.run("add-node", "n1");
  head.write("state/backup-mounts.json", JSON.stringify([join(head.state, "backups")]));
  const nightly = () =>
    head.withCore(async ({ useCases: { backups } }) => {
      assert.ok(existsSync((await backups.create("nightly")).file));
      return backups.failure;
    });
  assert.match(await nightly(), /empty mount point/);
  await head.run("backup", "--allow-unmounted");
  assert.equal(await nightly(), undefined);
});

test("fstab names mount points, apart from comments and swap", () => {
  const text = "# a /old nfs\n  nas:/b\t/mnt/my\\040backups/ nfs defaults 0 0\n/dev/sda2 none swap sw\n";
  assert.deepEqual(fstabMounts(text), ["/mnt/my backups"]);
});

/** Returns a head with a backup of images that have added packages. */
async function backedUpImages(t) {
  const head = offlineHead(t);
  const [store, file] = [join(head.directory, "images"), join(head.directory, "copy.db")];
  const add = (name, days, tag, additions) => addVersion(store, name, days, tag, { additions });
  add("debian-13", 5, "current", { packages: ["htop"] });
  add("work", 4, "current", { from: "debian-13", packages: ["solver"] });
  add("work", 3, "canary", { from: "debian-13", packages: ["jq", "solver"] });
  add("own", 3, "current", { from: "own@20200101-00000000", packages: ["gcc"] });
  await head.run("add-node", "n1");
  await head.run("backup", file);
  const next = (name, tag = "current") =>
    resolveRecipe(
      { name },
      { store, siteDirectory: join(store, "none"), tag, architecture: hostArchitecture },
    ).additions;
  const build = (name, days, additions) =>
    tagVersion(
      { version: createImageCatalog(store).find(add(name, days, undefined, additions)) },
      { store, tag: "current", onProgress: () => {}, signal: t.signal },
    );
  return { head, store, file, next, build };
}

test("a restore brings back the added packages of lost images, and so does a later backup", async (t) => {
  const { head, store, file, next, build } = await backedUpImages(t);
  rmSync(store, { recursive: true });
  await head.run("restore", file, "--dry-run");
  assert.equal(existsSync(store), false);
  await head.run("restore", file);
  await head.run("backup", file, "--force");
  rmSync(store, { recursive: true });
  // The installation of a new head has built this image without additions.
  addVersion(store, "debian-13", 2, "current");
  assert.match((await head.run("restore", file)).stdout, /^ {2}provision build-image work --tag canary$/m);
  assert.deepEqual(next("debian-13"), { packages: ["htop"] });
  assert.deepEqual(next("work"), { from: "debian-13", packages: ["solver"] });
  await build("work", 2, next("work"));
  assert.deepEqual(next("work", "canary").packages, ["jq", "solver"]);
  const imported = addVersion(store, "own", 1, "current", { source: "tar /srv/own.tar" });
  assert.deepEqual(next("own"), { from: imported, packages: ["gcc"] });

  await build("debian-13", 1, undefined);
  assert.equal(next("debian-13"), undefined);
});

test("a restore leaves the recipes of a store that still has its images", async (t) => {
  const { head, file, next, build } = await backedUpImages(t);
  await build("debian-13", 1, undefined);
  assert.equal((await head.json("restore", file)).imageBuilds, undefined);
  assert.equal(next("debian-13"), undefined);
});
