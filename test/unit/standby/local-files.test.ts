import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { silentLog } from "../../../server/base/lib/log.ts";
import { LocalFiles } from "../../../server/standby/mirror/local-files.ts";
import { loadConfig } from "../../../server/state/config/load.ts";
import { offlineHead } from "../../support/head/offline-head.ts";

test("the heads do not copy their programs if the socket is beside the configuration", async (t) => {
  const head = offlineHead(t);
  mkdirSync(join(head.state, "native"), { recursive: true });
  const program = head.write("state/native/head.mjs", "this head's agent");
  symlinkSync(join(head.state, "native"), join(head.directory, "native"));
  head.write("native.txt", "a file of the site");
  const files = new LocalFiles(loadConfig(head.config), () => [], silentLog);
  t.after(() => files.watch.follow([]));

  const { items } = await files.scan([]);
  assert.deepEqual(
    [...items.keys()].filter((name) => name.includes("native")),
    ["site/native.txt"],
  );

  // An earlier release has published the programs.
  const name = "site/native/head.mjs";
  await files.apply(name, { name, digest: "old", content: Buffer.from("an older agent") }, undefined);
  assert.equal(readFileSync(program, "utf8"), "this head's agent");
  assert.equal(await files.isDeleted(name), true);
});
