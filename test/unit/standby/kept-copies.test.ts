import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { silentLog } from "../../../server/base/lib/log.ts";
import { KeptCopies } from "../../../server/standby/mirror/kept-copies.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

const retention = { days: 30, bytes: 500_000 };

test("the oldest copies go when they exceed the size or the age, and other directories stay", async (t) => {
  const directory = temporaryDirectory(t);
  const names = [...["01", "02", "20"].map((day) => `2030-01-${day}T00-00-00Z-abcdef`), "mine"];
  for (const name of names) {
    mkdirSync(join(directory, name));
    writeFileSync(join(directory, name, "file"), randomBytes(200_000), { flush: true });
  }
  const kept = new KeptCopies(() => directory, retention, silentLog);
  await kept.prune(2 ** 60, Date.parse("2030-01-21"));
  assert.deepEqual(readdirSync(directory), names.slice(1));
  await kept.prune(0, Date.parse("2030-02-10"));
  assert.deepEqual(readdirSync(directory), names.slice(2));
});

test("a change that is retried leaves one copy", async (t) => {
  const [directory, file] = [temporaryDirectory(t), join(temporaryDirectory(t), "file")];
  writeFileSync(file, "original");
  const kept = new KeptCopies(() => directory, retention, silentLog);
  kept.copy(file, "file");
  await kept.prune();
  kept.copy(file, "file");
  assert.equal(readdirSync(directory).length, 1);
});
