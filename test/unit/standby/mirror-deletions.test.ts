import assert from "node:assert/strict";
import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { test } from "node:test";
import { moveTag } from "../../../server/nodes/image/tags.ts";
import { writeImageVersions } from "../../support/images/image-versions.ts";
import { mirrorScene } from "../../support/standby/mirror-scene.ts";

const [older, newer] = ["20260101-00000001", "20260102-00000002"];

const losses: readonly [what: string, lose: (at: (name: string) => string) => void, problem: RegExp][] = [
  ["a removed link", (at) => rmSync(at("a/etc/images.d")), /was a link, which has been removed/],
  ["a dangling link", (at) => renameSync(at("server"), at("away")), /is a link whose target does not exist/],
  [
    "an unreadable directory",
    (at) => {
      renameSync(at("server"), at("away"));
      symlinkSync("server", at("server"));
    },
    /cannot be read \(ELOOP\)/,
  ],
  [
    "an empty directory in the place of another",
    (at) => {
      renameSync(at("server"), at("away"));
      mkdirSync(at("server"));
    },
    /is empty/,
  ],
];

for (const [what, lose, problem] of losses) {
  test(`${what} is a problem until the administrator confirms it`, async (t) => {
    const { at, write, round, kept } = mirrorScene(t);
    write("server/gpu.yaml");
    symlinkSync(at("server"), at("a/etc/images.d"));
    assert.equal(await round(), "");
    lose(at);
    write("a/etc/power");
    assert.match(await round(), /^a: a\/etc\/images\.d /);
    assert.match(await round(), problem);
    assert.ok(existsSync(at("b/etc/images.d/gpu.yaml")));
    assert.ok(existsSync(at("b/etc/power")), "other files are still copied");

    rmSync(at("a/etc/images.d"), { force: true });
    write("a/state/heads/accept-missing-files");
    assert.equal(await round(), "");
    assert.ok(
      !existsSync(at("b/etc/images.d/gpu.yaml")) && !existsSync(at("a/state/heads/accept-missing-files")),
    );
    assert.equal(kept("b/etc/images.d/gpu.yaml").length, 1);
  });
}

test("a missing source blocks a takeover by its head, and gets the changes when it returns", async (t) => {
  const { at, write, round, compare } = mirrorScene(t);
  write("server/gpu.yaml");
  symlinkSync(at("server"), at("a/etc/images.d"));
  await round();
  renameSync(at("server"), at("away"));
  write("b/etc/images.d/gpu.yaml", "changed");
  assert.equal(await compare("b", "active"), "");
  assert.match(await compare("a", "standby"), /^a \(blocks\): a\/etc\/images\.d is a link whose/);
  renameSync(at("away"), at("server"));
  assert.equal(await compare("a", "standby"), "");
  assert.equal(readFileSync(at("server/gpu.yaml"), "utf8"), "changed");
});

test("a head that was upgraded, and has no record yet, does not publish missing templates as deleted", async (t) => {
  const { at, write, round, compare, shared } = mirrorScene(t);
  write("mnt/templates/motd.hbs");
  await round();
  rmSync(at("a/state/heads/files-sources.json"), { force: true });
  renameSync(at("mnt"), at("away"));
  assert.match(await compare("a", "active"), /mnt\/templates does not exist/);
  mkdirSync(at("mnt/templates"), { recursive: true });
  assert.match(await compare("a", "active"), /mnt\/templates is empty/);
  assert.ok(shared.files.items().has("template/motd.hbs"));
});

test("the standby keeps what it replaces and deletes, with its mode, in a private directory", async (t) => {
  const { at, write, round, kept } = mirrorScene(t);
  for (const content of ["first", "second"]) {
    write("a/etc/slurm.d/secret", content, 0o640);
    await round();
  }
  rmSync(at("a/etc/slurm.d/secret"));
  assert.equal(await round(), "");
  assert.ok(!existsSync(at("b/etc/slurm.d/secret")));
  const copies = kept("b/etc/slurm.d/secret").map(
    (copy) => `${readFileSync(copy, "utf8")} ${statSync(copy).mode.toString(8)}`,
  );
  assert.deepEqual(copies.toSorted(), ["first 100640", "second 100640"]);
  assert.equal(statSync(at("b/state/standby-kept")).mode & 0o777, 0o700);
});

test("the standby deletes nothing behind a link", async (t) => {
  const { at, write, round } = mirrorScene(t);
  for (const name of ["a/etc/images.d/gpu.yaml", "server/gpu.yaml", "a/etc/power", "program"]) write(name);
  symlinkSync(at("server"), at("b/etc/images.d"));
  symlinkSync(at("program"), at("b/etc/power"));
  await round();
  for (const name of ["images.d", "power"]) rmSync(at(`a/etc/${name}`), { recursive: true });
  assert.match(await round(), /^b: .*gpu\.yaml was deleted only on the active head \(it is behind the link/);
  assert.deepEqual(
    ["server/gpu.yaml", "program", "b/etc/power"].map((name) => existsSync(at(name))),
    [true, true, false],
  );
  rmSync(at("server/gpu.yaml"));
  assert.equal(await round(), "");
});

test("tags and removals are mirrored, and the standby keeps a removed version", async (t) => {
  const { at, round } = mirrorScene(t);
  for (const head of ["a", "b"]) writeImageVersions(at(`${head}/images`), [older, newer]);
  for (const version of [older, newer]) {
    moveTag(at("a/images"), "debian-13", { atMs: 1, tag: "current", version });
    assert.equal(await round(), "");
    assert.equal(readlinkSync(at("b/images/debian-13/current")), version);
  }
  assert.match(readFileSync(at("b/images/debian-13/history.jsonl"), "utf8"), new RegExp(newer));
  rmSync(at(`a/images/debian-13/${older}`), { recursive: true });
  assert.equal(await round(), "");
  assert.ok(!existsSync(at(`b/images/debian-13/${older}`)));
  assert.equal(globSync(at(`b/images/.standby-kept/*/debian-13/${older}/vmlinuz`)).length, 1);
});

test("other programs' entries in the store are not mirrored, even if an earlier release has published them", async (t) => {
  const { at, write, round, shared } = mirrorScene(t);
  for (const head of ["a", "b"]) {
    for (const name of ["history.jsonl", "release-a", "release-b"]) write(`${head}/images/www/${name}`, head);
    write(`${head}/images/www/${older}/manifest.json`, JSON.stringify({ version: older, head }));
    symlinkSync(`release-${head}`, at(`${head}/images/www/current`));
  }
  assert.equal(await round(), "");
  assert.equal(shared.images.items().size, 0);

  const name = "www/current";
  await shared.images.write(new Map([[name, { name, digest: "old", content: Buffer.from("release-a") }]]));
  assert.equal(await round(), "");
  assert.ok(shared.images.items().has(name), "a standby of that release would delete its link");
  await shared.images.write(new Map([[name, undefined]]));
  assert.equal(await round(), "");
  assert.equal(readlinkSync(at("b/images/www/current")), "release-b");
  assert.equal(readFileSync(at("b/images/www/history.jsonl"), "utf8"), "b");
});

test("a tag does not replace another program's link", async (t) => {
  const { at, round } = mirrorScene(t);
  for (const head of ["a", "b"]) writeImageVersions(at(`${head}/images`), [older]);
  symlinkSync(older, at("a/images/debian-13/current"));
  symlinkSync("installer", at("b/images/debian-13/current"));
  assert.match(await round(), /current is in the way/);
  assert.equal(readlinkSync(at("b/images/debian-13/current")), "installer");
});
