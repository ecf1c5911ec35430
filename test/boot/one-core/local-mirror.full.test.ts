import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { readDefinition } from "../../../server/nodes/image/definition.ts";
import { sealTree } from "../../../server/nodes/image/tree.ts";
import { createImageCatalog, manifestOf } from "../../../server/nodes/image/versions.ts";
import { imageDefinitions } from "../../../server/paths.ts";
import type { ImageVersion } from "../../../server/state/model/image.ts";
import { bootLab, command, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { copyDebianArchives } from "../../support/images/debian-mirror.ts";
import { assertRunsJob } from "../../support/images/foreign-node.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

// Two heads without a network, each with its own image store. Each test continues from the one before.
const place = join(dirname(imageStore), "test-images/local-mirror");
const [archives, first, second] = [join(place, "usb-disk"), join(place, "first"), join(place, "second")];
const mirror = ["--mirror", join(archives, "debian")];
const definition = readDefinition(join(imageDefinitions, "debian-13"));
const limit = timeLimit(1680);

/** Runs a command in a namespace that has no network interface. */
function offline(store: string, words: readonly string[], input = "") {
  return execa("unshare", ["--net", command, ...words, "--image-store", store], { reject: false, input });
}

function current(store: string): ImageVersion {
  const image = createImageCatalog(store).find("debian-13");
  assert.ok(image);
  return image;
}

test("the parts of Debian that the image needs are copied to a directory", limit, async () => {
  rmSync(place, { recursive: true, force: true });
  // Only root can enter the directory, as with a disk that is mounted below /root or /media.
  mkdirSync(archives, { recursive: true, mode: 0o755 });
  await execa("chmod", ["700", archives]);
  await copyDebianArchives(archives, definition, ["hello"]);
  assert.deepEqual(readdirSync(archives), ["debian", "debian-security"]);
});

test("debian-13 is built from that directory, and does not name it", limit, async () => {
  const { stderr } = expectSuccess(await offline(first, ["build-image", "debian-13", ...mirror]), mirror);
  assert.doesNotMatch(stderr, /no security updates/);
  const { root } = current(first);
  assert.match(
    readFileSync(join(root, "etc/apt/sources.list"), "utf8"),
    /^deb .*deb\.debian\.org\/debian trixie main/,
  );
  const search = [
    "-rlE",
    "usb-disk|provision-mirror",
    ...["etc", "var", "root"].map((each) => join(root, each)),
  ];
  assert.equal((await execa("grep", search, { reject: false })).stdout, "");
});

test(
  "a shell installs from the mirror, and a package that the mirror lacks changes nothing",
  limit,
  async () => {
    const shell = await offline(
      first,
      ["shell-image", "debian-13", "--yes", ...mirror],
      "apt-get install -y hello && hello; exit 1",
    );
    assert.match(shell.stdout, /^Hello, world!$/m, shell.stderr);
    const { exitCode, stderr } = await offline(first, [
      "build-image",
      "debian-13",
      "--package",
      "sl",
      ...mirror,
    ]);
    assert.equal(exitCode, 1);
    assert.match(stderr, /the mirror \S+usb-disk\/debian lacks the file \S+\.deb/);
    assert.deepEqual(createImageCatalog(first).list(), [current(first)]);
  },
);

test("the version moves to a second head as one file, and a node boots it there", limit, async (t) => {
  const rack = bootLab();
  t.after(async () => {
    await rack.lab("down");
    rmSync(place, { recursive: true, force: true });
  });
  const file = join(place, "debian-13.tar.zst");
  expectSuccess(await offline(first, ["export-image", "debian-13", file]), ["export-image"]);
  const truncated = join(place, "truncated");
  await execa("dd", [`if=${file}`, `of=${truncated}`, "bs=1M", "count=1"]);
  const refused = await offline(second, ["import-image", "debian-13", truncated]);
  assert.deepEqual([refused.exitCode, existsSync(second)], [2, false]);
  assert.match(refused.stderr, /is incomplete: it has 1048576 bytes instead of/);

  expectSuccess(await offline(second, ["import-image", "debian-13", file]), ["import-image"]);
  const [original, copy] = [current(first), current(second)];
  assert.deepEqual(manifestOf(copy), manifestOf(original));
  const tree = await sealTree(copy.root, definition.sourceDateEpoch, () => undefined, t.signal);
  assert.equal(tree.digest, manifestOf(original)?.rootDigest);

  rmSync(first, { recursive: true });
  expectSuccess(await rack.lab("up", "--nodes", "1", "--image-store", second), ["lab up"]);
  await assertRunsJob(rack, "n001");
});
