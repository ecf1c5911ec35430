import assert from "node:assert/strict";
import { test } from "node:test";
import { rootArguments } from "../../../../server/netboot/boot/root-arguments.ts";

const sources = { onNfs: (form: string) => form, url: () => "URL" };
const verified = { verity: { rootHash: "abc", dataBytes: 4096 } };

test("a version with a hash tree boots from its verified root file unless the setting selects the directory", () => {
  assert.deepEqual(rootArguments(verified, "nfs", sources), ["root=file", "provision.verity=abc:4096"]);
  assert.deepEqual(rootArguments(verified, "ram", sources), ["root=ram:URL", "provision.verity=abc:4096"]);
  assert.deepEqual(rootArguments(verified, "nfs-directory", sources), ["root=directory"]);
});

test("a version without a hash tree gets the arguments of earlier releases", () => {
  assert.deepEqual(rootArguments({}, "nfs", sources), ["root=directory"]);
  assert.deepEqual(rootArguments({}, "ram", sources), ["root=ram:URL"]);
});
