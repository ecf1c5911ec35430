import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { tmpfsStore } from "../../agent/limits/ram-stores.ts";

/** Mounts a tmpfs of 4 MiB and 100 inodes. */
function scene(t: TestContext) {
  const parent = mkdtempSync("/tmp/ram-files-");
  const directory = join(parent, "tmp");
  chmodSync(parent, 0o1777);
  mkdirSync(directory);
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=4m,nr_inodes=100,mode=1777", "tmpfs", directory]);
  t.after(() => {
    execFileSync("umount", ["--recursive", directory]);
    rmSync(parent, { recursive: true });
  });
  const as = (uid: number, script: string): void =>
    void execFileSync("sh", ["-ec", script], { cwd: directory, uid, gid: uid });
  return { parent, directory, as, store: tmpfsStore(directory) };
}

test("a user's files are removed whatever their names and modes are, and no link is followed", async (t) => {
  const { parent, directory, as, store } = scene(t);
  as(0, "mkdir -m 1777 .X11-unix; touch of-root");
  as(2002, "touch of-other");
  as(
    2001,
    `mkdir ../kept; touch ../kept/file; chmod 400 ../kept/file; ln -s ../kept link
     mkdir -p closed/inner; ln -s ../../kept closed/link; head -c 1M /dev/zero >closed/inner/a; chmod 0 closed/inner closed
     head -c 1M /dev/zero >.X11-unix/b; touch -- -rf "$(printf 'new\\nline \\377')"`,
  );
  const holding = (await store.holdings()).find(({ uid }) => uid === 2001);
  assert.deepEqual([holding?.bytes, holding?.share], [2 ** 21, 0.5]);
  await holding?.remove();
  assert.deepEqual(readdirSync(directory, { recursive: true, encoding: "utf8" }).toSorted(), [
    ".X11-unix",
    "of-other",
    "of-root",
  ]);
  assert.equal(statSync(join(parent, "kept/file")).mode & 0o777, 0o400);
});

test("empty files count by their inodes", async (t) => {
  const { as, store } = scene(t);
  as(2001, "touch $(seq 95)");
  assert.ok(store.usedShare() >= 0.95);
  assert.equal((await store.holdings())[0]?.share, 0.95);
});

test("a user's directory with a mount in it is left alone", async (t) => {
  const { as, store } = scene(t);
  as(2001, "mkdir -p job/home; head -c 3M /dev/zero >job/large");
  as(0, "mount -t tmpfs tmpfs job/home");
  assert.deepEqual(await store.holdings(), []);
});
