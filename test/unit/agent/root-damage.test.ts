import assert from "node:assert/strict";
import { test } from "node:test";
import { rootDamage } from "../../../agent/problems/root-damage.ts";

const corrupted = (block: number): string =>
  `3,901,52000000,-;device-mapper: verity: 7:0: data block ${block} is corrupted\n`;

test("the first block that dm-verity rejects stays a problem", async () => {
  const log = ["6,1,0,-;Linux version 6.12\n"];
  const check = rootDamage(() => log.splice(0));
  assert.deepEqual(await check(false), []);
  log.push(corrupted(17), corrupted(18));
  const problems = await check(false);
  assert.match(problems[0]?.message ?? "", /^damaged: data block 17 /);
  assert.deepEqual(await check(false), problems);
});

test("damage in a copy that the initrd has discarded, and a program's quotation of it, are no problem", async () => {
  const log = [
    corrupted(17),
    "14,902,53000000,-;provision: opening the root file\n",
    corrupted(17).replace(/^3/, "27"),
  ];
  assert.deepEqual(await rootDamage(() => log)(false), []);
});
