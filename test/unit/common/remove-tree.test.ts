// Mounts and other users need root, so test/interop/foreign-files.test.ts covers them.
import assert from "node:assert/strict";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { removeTree, removeTreeSync, scratchDirectory } from "../../../common/remove-tree.ts";

function scratch(...files: string[]) {
  const directory = scratchDirectory(join(tmpdir(), "remove-tree-"));
  const at = (name: string) => join(directory.path, name);
  for (const file of files) {
    fs.mkdirSync(dirname(at(file)), { recursive: true });
    fs.writeFileSync(at(file), "");
  }
  return { ...directory, at, list: () => fs.globSync("**/*", { cwd: directory.path }).toSorted() };
}

for (const remove of [removeTree, removeTreeSync]) {
  test(`${remove.name} removes links, locked directories and invalid names, but no link's target`, async () => {
    using files = scratch("trée/locked/file", "other/file");
    for (const link of ["trée/link", "link"]) fs.symlinkSync(files.at("other"), files.at(link));
    const invalid = Buffer.concat([Buffer.from(files.at("trée/")), Buffer.from([0xff])]);
    fs.mkdirSync(invalid);
    fs.writeFileSync(Buffer.concat([invalid, Buffer.from([0x2f, 0xfe])]), "");
    fs.chmodSync(files.at("trée/locked"), 0);
    for (const name of ["trée", "link/", "missing", "missing/below"])
      await Promise.try(remove, files.at(name));
    assert.deepEqual(files.list(), ["other", "other/file"]);
  });

  test(`${remove.name} removes a tree that is deeper than a path can be long`, async () => {
    using files = scratch("tree/file");
    for (let depth = 0; depth < 300; depth++) {
      fs.mkdirSync(files.at("outer"));
      fs.renameSync(files.at("tree"), files.at(`outer/${"d".repeat(50)}`));
      fs.renameSync(files.at("outer"), files.at("tree"));
    }
    await Promise.try(remove, files.at("tree"));
    assert.deepEqual(files.list(), []);
  });
}

test("a path through a link, a path without a name and a tree of another user are refused", async () => {
  using files = scratch("other/file");
  fs.symlinkSync("other", files.at("link"));
  await assert.rejects(removeTree(files.at("link/file"), { within: files.path }), /not a directory/);
  await assert.rejects(removeTree(`${files.at("other")}/..`), /invalid path/);
  await assert.rejects(removeTree(files.at("other"), { owner: 54_321 }), /another user/);
  assert.ok(fs.existsSync(files.at("other/file")));
});

test("a directory that is moved and replaced by a link during the removal leads to no other files", async (t) => {
  using files = scratch("tree/a/file", "tree/b/file", "other/file", "other/a/file", "other/b/file");
  const { readdir } = fs.promises;
  t.mock.method(fs.promises, "readdir", async (path, encoding) => {
    const [names, current] = [await readdir(path, encoding), fs.realpathSync(path)];
    if (names.includes("file")) {
      fs.renameSync(current, files.at("other/moved"));
      fs.symlinkSync(files.at("other"), current);
    }
    return names;
  });
  await assert.rejects(removeTree(files.at("tree")), /was moved during the removal/);
  for (const file of ["file", "a/file", "b/file"]) assert.ok(fs.existsSync(files.at(`other/${file}`)), file);
});
