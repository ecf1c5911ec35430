import assert from "node:assert/strict";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { openWorkspace } from "../../server/nodes/image/workspace.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

test("a disk that is full of what a killed build has left has room for the next", async (t) => {
  const store = temporaryDirectory(t);
  // A build needs 1792 MiB.
  await execa("mount", ["-t", "tmpfs", "-o", "size=1800m", "tmpfs", store]);
  try {
    const left = join(store, ".building-4194305-1");
    mkdirSync(left);
    writeFileSync(join(left, "rootfs.squashfs"), new Uint8Array(16 * 1024 ** 2));
    await openWorkspace(store, "debian-13");
    assert.deepEqual(
      readdirSync(store).filter((name) => name.startsWith(".building-4194305")),
      [],
    );
    writeFileSync(join(store, "notes"), new Uint8Array(16 * 1024 ** 2));
    await assert.rejects(
      openWorkspace(join(store, "other"), "debian-13"),
      /has 1\.7 GB free, but a build needs/,
    );
  } finally {
    await execa("umount", [store]);
  }
});
