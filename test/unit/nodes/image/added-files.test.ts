import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  keepAddedFiles,
  readAddedFiles,
  sweepAddedFiles,
} from "../../../../server/nodes/image/edit/added-files.ts";
import { writeDeriveInputs } from "../../../../server/nodes/image/edit/derive-inputs.ts";
import { readPackageHeader } from "../../../../server/nodes/image/edit/package-header.ts";
import { resolveRecipe } from "../../../../server/nodes/image/recipe.ts";
import { buildPackage } from "../../../support/images/apt-repository.ts";
import { addVersion } from "../../../support/images/image-versions.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { provision } from "../../cli/in-process.ts";

/** rpmbuild has made this package, which has no files. */
const rpm = join(import.meta.dirname, "fixtures/tool-release.rpm");

async function writeDeb(directory: string, version: string, compression?: string): Promise<string> {
  await buildPackage(directory, { name: "tool", version, files: {} }, compression);
  const file = join(directory, "a download.deb");
  renameSync(join(directory, "tool.deb"), file);
  return file;
}

test("the name and the version of a package are read from its content", async (t) => {
  const directory = temporaryDirectory(t);
  for (const compression of ["none", "gzip", "xz", "zstd"]) {
    const file = await writeDeb(directory, "1:2.0-1", compression);
    assert.deepEqual(await readPackageHeader(file, "deb"), { name: "tool", version: "1:2.0-1" });
  }
  assert.deepEqual(await readPackageHeader(rpm, "rpm"), { name: "tool-release", version: "1.2" });
  assert.equal(await readPackageHeader(rpm, "deb"), undefined);
  const cut = join(directory, "cut");
  for (const length of [0, 50, 96, 120, 1000]) {
    writeFileSync(cut, readFileSync(rpm).subarray(0, length));
    assert.equal(await readPackageHeader(cut, "rpm"), undefined);
  }
});

test("build-image takes a package file, and explains each one that it cannot use", async (t) => {
  const store = temporaryDirectory(t);
  addVersion(store, "debian-13", 1, "current");
  const build = (packages: string) =>
    provision(["build-image", "work", "--image-store", store, "--package", packages, "--dry-run"]);
  assert.equal((await build(`gcc,${await writeDeb(store, "1")}`)).stdout, "would build: work\n");
  assert.equal(existsSync(join(store, "work")), false);
  writeFileSync(join(store, "page.deb"), "<html>Not found</html>");
  const { status, stderr } = await build(`absent.deb,${store}/page.deb,https://example.org/a.rpm`);
  assert.match(stderr, /absent.deb: there is no such file[^]*not a Debian package[^]*download it first/);
  assert.equal(status, 2);
  assert.match((await build(rpm)).stderr, /tool-release.rpm: expected a Debian package/);
});

test("later builds install the store's copy, until another version replaces it or it is removed", async (t) => {
  const [store, downloads] = [temporaryDirectory(t), temporaryDirectory(t)];
  const context = { store, siteDirectory: "/nowhere", tag: "current" };
  const file = await writeDeb(downloads, "1");
  const content = readFileSync(file);
  const first = await readAddedFiles([file], "packages");
  addVersion(store, "work", 1, "current", {
    source: "from x",
    additions: { from: "debian-13", packages: first.packages },
  });
  assert.throws(
    () => resolveRecipe({ name: "work" }, context),
    /work has the package tool from a file that is not in/,
  );
  await keepAddedFiles(join(store, "work"), first.files);
  rmSync(file);

  const shared = join(downloads, "shared");
  writeDeriveInputs(shared, "work", resolveRecipe({ name: "work" }, context).derived ?? assert.fail(), "apt");
  const listed = /(added\/.*\/tool-1.deb)\n$/.exec(readFileSync(join(shared, "packages"), "utf8"))?.[1] ?? "";
  assert.deepEqual(readFileSync(join(shared, listed)), content);

  const { packages, files } = await readAddedFiles([await writeDeb(downloads, "2")], "packages");
  const additions = (request: object) =>
    resolveRecipe({ name: "work", ...request }, context).additions?.packages;
  assert.deepEqual(additions({ packages, addedFiles: files }), packages);
  assert.deepEqual(additions({ packages: ["tool"] }), ["tool"]);
  assert.deepEqual(additions({ removedPackages: ["tool"] }), []);

  const copies = () => readdirSync(join(store, "work")).filter((name) => name.endsWith(".deb"));
  const needed = copies();
  await keepAddedFiles(join(store, "work"), files);
  assert.equal(copies().length, 2);
  sweepAddedFiles(store, "work");
  assert.deepEqual(copies(), needed);

  writeFileSync(Object.values(files)[0] ?? "", "changed");
  await assert.rejects(keepAddedFiles(join(store, "work"), files), /changed during the build/);
  assert.deepEqual(copies(), needed);
});
