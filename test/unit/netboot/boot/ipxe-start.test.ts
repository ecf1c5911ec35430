import assert from "node:assert/strict";
import { test } from "node:test";
import { openTftp } from "./tftp-scene.ts";

test("iPXE gets a script that retries, from the root and from beside its loader, and that is no boot step", async (t) => {
  const { open, fetched, events } = await openTftp(t);
  for (const path of ["autoexec.ipxe", "/autoexec.ipxe", "boot/52-54-00-00-00-01/loader/autoexec.ipxe"]) {
    assert.match((await open(path)) ?? "", /^#!ipxe\n.*^:again$.*^autoboot .*^goto again$/ms, path);
    fetched(path, 500, 1);
  }
  assert.deepEqual(events, []);
});
