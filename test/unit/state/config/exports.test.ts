import assert from "node:assert/strict";
import { test } from "node:test";
import { checkConfig } from "../../../../server/state/config/check.ts";

const base = { interface: "eth1", address: "10.0.1.1", subnet: "10.0.1.0/24", pool: "10.0.1.200-10.0.1.250" };

test("an export is writable, squashes root, is required and keeps its path by default", () => {
  const checked = checkConfig({
    ...base,
    exports: { "/home/": null, "/srv/a": { access: "ro", mountPoint: "none" } },
  });
  assert.ok("value" in checked);
  assert.deepEqual(checked.value.exports, [
    { path: "/home", access: "rw", rootSquash: true, required: true, mountPoint: "/home" },
    { path: "/srv/a", access: "ro", rootSquash: true, required: true, mountPoint: undefined },
  ]);
});

const invalid: readonly [exports: unknown, message: RegExp][] = [
  [["/home"], /expected a map of directories/],
  [{ "/": {} }, /root directory/],
  [{ home: {} }, /absolute path/],
  [{ "/home/../etc": {} }, /normalized/],
  [{ '/a" b': {} }, /only letters/],
  [{ "/etc/provision": { mountPoint: "/mnt" } }, /private to the head/],
  [{ "/var": { mountPoint: "/mnt" } }, /state directory/],
  [{ "/var/lib/provision/images/a": {} }, /image store/],
  [{ "/srv/templates": {} }, /template directory/],
  [{ "/srv/provision/shared": {} }, /already exported/],
  [{ "/home": {}, "/home/": {} }, /listed twice/],
  [{ "/home/ro": { access: "ro" }, "/home": {} }, /inside the writable export \/home/],
  [{ "/usr/local": {} }, /cannot mount it at \/usr\/local/],
  [{ "/a": { mountPoint: "/b" }, "/b": {} }, /\/a is mounted there/],
  [{ "/a": { source: "files" } }, /HOST:\/PATH/],
  [{ "/a": { source: "head:/a" } }, /file server/],
  [{ "/a": { source: "files:/a b" } }, /HOST:\/PATH/],
  [{ "/a": { mode: "ro" } }, /no such setting/],
];

for (const [exports, message] of invalid) {
  test(`exports ${JSON.stringify(exports)} are rejected`, () => {
    const checked = checkConfig({ ...base, templates: "/srv/templates", exports });
    assert.ok("issues" in checked);
    assert.deepEqual(
      checked.issues.map(({ path }) => path[0]),
      ["exports"],
    );
    assert.match(checked.issues[0]?.message ?? "", message);
  });
}
