import assert from "node:assert/strict";
import { test } from "node:test";
import { selectIdRanges } from "../../../../server/nodes/accounts/subordinate-ids.ts";
import { textFile } from "../../../../server/nodes/overlay/files/overlay-file.ts";
import { withImageRanges } from "../../../../server/nodes/overlay/files/subordinate-ids.ts";
import {
  formatIdRanges,
  parseIdRanges,
  type SubordinateIdFile,
} from "../../../../server/state/model/subordinate-ids.ts";
import { writeTree } from "../../../support/nodes/node-root.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const user = (name: string, uid: number) => ({ name, uid, gid: 100, gecos: "", home: "/", shell: "/bin/sh" });
const accounts = {
  users: [user("ada", 1500), user("bob", 1501), user("directory-user", 365_535)],
  groups: [{ name: "project", gid: 100_000, members: [] }],
};

function select(file: SubordinateIdFile, text: string): string[] {
  const { copied, unsafe } = selectIdRanges(file, parseIdRanges(text), accounts);
  return [formatIdRanges(copied), formatIdRanges(unsafe)];
}

test("nodes get the ranges of their users, by name or UID", () => {
  const text = "ada:100000:65536\nlxd:165536:65536\nbob:x:1\n1501:300000:65535\n";
  assert.deepEqual(select("/etc/subuid", text), ["ada:100000:65536\n1501:300000:65535\n", ""]);
});

test("a range that includes the ID of an account is not copied", () => {
  for (const [file, text] of [
    ["/etc/subuid", "bob:300000:65536\n"],
    ["/etc/subuid", "bob:0:1\n"],
    ["/etc/subgid", "ada:100000:65536\n"],
  ] as const)
    assert.deepEqual(select(file, text), ["", text]);
});

test("the image keeps its own ranges, and they win a conflict", (t) => {
  const image = temporaryDirectory(t);
  writeTree(image, { "/etc/subuid": "service:100000:65536\n" });
  const [file] = withImageRanges([textFile("/etc/subuid", "ada:100000:65536\nbob:165536:65536\n")], image);
  assert.equal(new TextDecoder().decode(file?.content), "service:100000:65536\nbob:165536:65536\n");
});
