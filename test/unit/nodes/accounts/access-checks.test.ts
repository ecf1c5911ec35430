import assert from "node:assert/strict";
import { test } from "node:test";
import { AccessChecks } from "../../../../server/nodes/accounts/access-checks.ts";
import type { HeadUser } from "../../../../server/nodes/accounts/nss.ts";

const users: HeadUser[] = Array.from({ length: 700 }, (_, index) => ({
  name: String(index),
  uid: 2000 + index,
  gid: 2000,
  gecos: "",
  home: "/home",
  shell: "/bin/sh",
}));

/** Returns the number of users whom one call has asked about, and the number that it has found denied. */
async function check(isDenied: (index: number) => boolean, needsTotal = true): Promise<number[]> {
  let asked = 0;
  const checks = new AccessChecks(3_600_000, needsTotal, new AbortController().signal, async (_, names) => {
    asked += names.length;
    return names.map((name) => (isDenied(Number(name)) ? 6 : 0)).join("\n");
  });
  const checked = await checks.apply(users, users);
  return [asked, checked.filter(({ refusal }) => refusal === "denied").length];
}

test("a rule that denies most users is known in full before the first of them leave the nodes", async () => {
  assert.deepEqual(await check(() => true), [700, 700]);
  assert.deepEqual(await check((index) => index % 5 < 3), [700, 420]);
});

test("otherwise the directory gets one round of queries at a time", async () => {
  assert.deepEqual(await check((index) => index % 50 === 0), [200, 4]);
  assert.deepEqual(await check(() => true, false), [200, 200]);
});
