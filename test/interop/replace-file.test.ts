import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { replaceFile } from "../../server/base/os/files.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

for (const source of ["server/base/os/files.ts", "agent/lib/files.ts"]) {
  test(`${source}: on a full disk, replaceFile keeps the old file and leaves no other`, async (t) => {
    const script = `
      import { replaceFile } from ${JSON.stringify(join(import.meta.dirname, "../..", source))};
      replaceFile("./file", "old");
      try {
        replaceFile("./file", "x".repeat(1_000_000));
      } catch (error) {
        console.log(error.code);
      }`;
    const shell = 'mount -t tmpfs -o size=64k none "$1" && cd "$1" && "$2" -e "$3" && ls -A && cat file';
    const words = [temporaryDirectory(t), process.execPath, script];
    const { stdout } = await execa("unshare", ["--mount", "sh", "-c", shell, "sh", ...words]);
    assert.equal(stdout, "ENOSPC\nfile\nold");
  });
}

test("replaceFile sets the owner and keeps the set-user-ID bit", (t) => {
  const file = join(temporaryDirectory(t), "file");
  replaceFile(file, "", { mode: 0o4750, owner: { uid: 12, gid: 34 } });
  const { mode, uid, gid } = statSync(file);
  assert.deepEqual([mode & 0o7777, uid, gid], [0o4750, 12, 34]);
});
