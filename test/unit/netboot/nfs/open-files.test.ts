import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { openInodes, unprotectedExports } from "../../../../server/netboot/nfs/open-files.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

// The installed head's long test moves real files.
test("a moved file is at risk only in a part of a file system on which its path cannot be found", () => {
  const mountinfo = [
    "20 1 8:1 / / rw - ext4 /dev/sda1 rw",
    "21 20 0:40 / /tank rw - zfs tank rw",
    "22 20 0:41 /@data /data rw - btrfs /dev/sdb rw",
  ].join("\n");
  assert.deepEqual(unprotectedExports(["/home", "/tank", "/tank/home", "/data"], mountinfo), [
    { directory: "/tank/home", type: "zfs" },
  ]);
});

test("a file counts as open if a client has opened it, or may do so without asking", async (t) => {
  const control = temporaryDirectory(t);
  mkdirSync(`${control}/clients/3`, { recursive: true });
  writeFileSync(
    `${control}/clients/3/states`,
    `- 0x01: { type: open, access: -w, deny: --, superblock: "fe:11:13649", filename: "ada/log", owner: "open id:" }
- 0x02: { type: deleg, access: w, superblock: "fe:11:13650", filename: "ada/reopened" }
- 0x03: { type: deleg, access: r, superblock: "fe:11:13651", filename: "ada/input" }
`,
  );
  assert.deepEqual(await openInodes(control), new Map([["254:17", new Set([13_649n, 13_650n])]]));
});
