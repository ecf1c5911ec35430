import assert from "node:assert/strict";
import { test } from "node:test";
import { unprotectedExports } from "../../../../server/netboot/nfs/open-files.ts";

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
