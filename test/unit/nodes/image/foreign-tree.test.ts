import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { resolveInside } from "../../../../server/nodes/image/foreign-tree.ts";
import { emptyTree, fakeSystem } from "../../../support/images/fake-system.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("paths are resolved as if the tree were the root directory", (t) => {
  const tree = fakeSystem(t);
  const { root } = tree;
  tree.link("/absolute", "/etc");
  tree.link("/upward", "../../../../../../etc");
  tree.link("/loop", "loop");
  assert.equal(resolveInside(root, "/absolute/os-release"), path.join(root, "usr/lib/os-release"));
  assert.equal(resolveInside(root, "/upward"), path.join(root, "etc"));
  assert.equal(resolveInside(root, "/absolute/passwd"), undefined, "this machine has one");
  assert.equal(resolveInside(root, "/loop/x"), undefined);
  assert.equal(resolveInside(root, "/../../etc/passwd"), undefined);
  assert.equal(resolveInside(root, "/lib/os-release"), path.join(root, "usr/lib/os-release"));
});

test("no change follows a link out of the tree", (t) => {
  const outside = temporaryDirectory(t);
  const precious = path.join(outside, "precious");
  writeFileSync(precious, "of the head", { mode: 0o600 });
  const changes = [
    (tree) => tree.write("/directory/precious", "x"),
    (tree) => tree.write("/directory/new/file", "x"),
    (tree) => tree.write("/file", "x"),
    (tree) => tree.copy(import.meta.filename, "/file", 0o644),
    (tree) => tree.edit("/file", () => "x"),
    (tree) => tree.setMode("/file", 0o4555),
    (tree) => tree.remove("/directory/precious"),
    (tree) => tree.remove("/directory"),
    (tree) => tree.remove("/.."),
    (tree) => tree.link("/directory/precious", "x"),
  ];
  for (const change of changes) {
    const tree = emptyTree(t);
    tree.link("/directory", outside);
    tree.link("/file", precious);
    assert.deepEqual([tree.list("/directory"), tree.text("/file")], [[], ""]);
    change(tree);
    assert.deepEqual(readdirSync(outside), ["precious"], String(change));
    assert.equal(readFileSync(precious, "utf8"), "of the head", String(change));
    assert.equal(statSync(precious).mode & 0o7777, 0o600, String(change));
  }
});

test("an edit keeps the file's mode and the bytes that it does not change", (t) => {
  const tree = emptyTree(t);
  tree.write("/etc/shadow", Buffer.from([0xc3, 0xa9, 0xff, 0x61]), 0o600);
  tree.edit("/etc/shadow", (text) => text.replace("a", "b"));
  assert.deepEqual(tree.read("/etc/shadow"), Buffer.from([0xc3, 0xa9, 0xff, 0x62]));
  assert.equal(statSync(path.join(tree.root, "etc/shadow")).mode & 0o777, 0o600);
});
