import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { DeniedUsers } from "../../../../server/nodes/accounts/denied-users.ts";
import { HeadAccounts } from "../../../../server/nodes/accounts/head-accounts.ts";
import type { HeadUser } from "../../../../server/nodes/accounts/nss.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const hourMs = 3_600_000;

/** Returns the users a to d, of whom SSSD denies those whose letter is in `denied`. */
function users(denied: string): HeadUser[] {
  return ["a", "b", "c", "d"].map((name, index) => ({
    name,
    uid: 2000 + index,
    gid: 2000,
    gecos: "",
    home: `/home/${name}`,
    shell: "/bin/sh",
    ...(denied.includes(name) && { refusal: "denied" }),
  }));
}

/** Returns the users on the nodes and the problems, after a start with this cache. */
function startWith(t: TestContext, keys: string, denied: string, removed?: string[]): string {
  const directory = temporaryDirectory(t);
  const accounts = { users: users(denied), groups: [], listed: { passwd: [], group: [] } };
  writeFileSync(
    join(directory, "accounts.json"),
    JSON.stringify([["sss", accounts, ...(removed ? [removed] : [])]]),
  );
  const text = `{ interface: eth1, address: 10.0.1.1, subnet: 10.0.1.0/24, pool: 10.0.1.200-10.0.1.250,
    stateDirectory: ${directory}, accounts: { enabled: true, ${keys} } }`;
  const head = new HeadAccounts(parseConfig(text, "head.yaml"), silentLog);
  const kinds = head.status().problems?.map(({ kind }) => kind) ?? [];
  return [
    head
      .current()
      ?.users.map(({ name }) => name)
      .join(""),
    ...kinds,
  ].join(" ");
}

test("denied users leave the nodes by default, unless they are most users", (t) => {
  assert.equal(startWith(t, "", "ab"), "cd");
  assert.equal(startWith(t, "", "abc"), "abcd access-check");
  assert.equal(startWith(t, "checkAccess: true", "abc", []), "abcd access-check");
  assert.equal(startWith(t, "checkAccess: always", "abc"), "d");
  assert.equal(startWith(t, "checkAccess: off", "abc"), "abcd");
});

test("a restart or an upgrade of the head does not bring removed users back", (t) => {
  assert.equal(startWith(t, "", "abc", ["a", "b"]), "cd access-check");
  assert.equal(startWith(t, "checkAccess: true", "abc"), "d");
});

test("when most users are denied, those of the last rounds return, and earlier ones do not", () => {
  const denied = new DeniedUsers(true);
  assert.deepEqual([...denied.decide(users("a"), 0)], []);
  assert.deepEqual([...denied.decide(users("ab"), hourMs)], []);
  assert.deepEqual([...denied.decide(users("abc"), hourMs + 2000)], ["b", "c"]);
  assert.deepEqual([...denied.decide(users("abc"), 2 * hourMs)], ["b", "c"]);
  assert.deepEqual([...denied.decide(users("c"), 3 * hourMs), ...denied.problems()], []);
});
