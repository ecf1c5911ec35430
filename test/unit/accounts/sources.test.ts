import assert from "node:assert/strict";
import { test } from "node:test";
import type { UserGroup } from "../../../common/accounts.ts";
import { type HeadUser, type NssService, servicesOf } from "../../../server/accounts/nss.ts";
import { emptyService, readService, type ServiceAccounts } from "../../../server/accounts/read-service.ts";
import { type AccountRule, selectAccounts } from "../../../server/accounts/select.ts";

const rule: AccountRule = { uidMin: 1000, uidMax: 60_000, extraUsers: [], extraGroups: [] };

function user(name: string, uid: number, more: Partial<HeadUser> = {}): HeadUser {
  return { name, uid, gid: uid, gecos: "", home: `/home/${name}`, shell: "/bin/sh", ...more };
}

const namesOf = (entries: readonly { name: string }[]): string[] => entries.map(({ name }) => name);

/** A directory service. As with getent, its lookups return nothing while it is down. */
function directory(users: HeadUser[], groups: UserGroup[] = []) {
  const state = { users, groups, enumerates: true, down: false };
  const unlessDown = <T>(entries: T[]): T[] => (state.down ? [] : entries);
  const service: NssService = {
    name: "ldap",
    list: async () => ({
      users: unlessDown(state.enumerates ? state.users : []),
      groups: unlessDown(state.enumerates ? state.groups : []),
    }),
    users: async (keys) => unlessDown(state.users.filter(({ name }) => keys.includes(name))),
    groups: async (keys) =>
      unlessDown(state.groups.filter(({ name, gid }) => keys.includes(name) || keys.includes(String(gid)))),
    memberships: async (names) =>
      unlessDown(
        state.groups
          .filter(({ members }) => members.some((name) => names.includes(name)))
          .map(({ gid }) => gid),
      ),
    doubt: async () => (state.down ? "it is unavailable" : undefined),
  };
  const read = (previous: ServiceAccounts = emptyService, extra: Partial<AccountRule> = {}) =>
    readService(service, previous, { rule: { ...rule, ...extra }, members: [] });
  return { state, read };
}

test("the services of nsswitch.conf are found without actions and comments", () => {
  const text =
    "# passwd: nis\npasswd: files sss [NOTFOUND=return] systemd # ldap\ngroup:\tfiles [SUCCESS=merge] winbind\nhosts: dns\n";
  assert.deepEqual([...servicesOf(text)].map(String), [
    "files,passwd,group",
    "sss,passwd",
    "systemd,passwd",
    "winbind,group",
  ]);
});

test("a deleted user is removed, but an outage is an error", async () => {
  const { state, read } = directory([user("ada", 2000), user("bob", 2001)]);
  const both = await read();
  state.down = true;
  await assert.rejects(read(both), /unavailable/);
  Object.assign(state, { down: false, users: [user("ada", 2000)] });
  assert.deepEqual(namesOf((await read(both)).users), ["ada"]);
});

test("users that a service stops enumerating stay for as long as it knows them", async () => {
  const { state, read } = directory([user("ada", 2000)], [{ name: "team", gid: 3000, members: [] }]);
  const listed = await read();
  state.enumerates = false;
  assert.deepEqual(await read(await read(listed)), listed);
});

test("a service that loses all of its many users at once is treated as broken", async () => {
  const { state, read } = directory([1, 2, 3, 4, 5].map((number) => user(`u${number}`, 2000 + number)));
  const all = await read();
  state.users = [];
  await assert.rejects(read(all), /all of its 5 users disappeared/);
});

test("without enumeration, the members of an extra group are found with their groups, until they leave it", async () => {
  const groups = [
    { name: "hpc", gid: 3000, members: ["ada"] },
    { name: "ada", gid: 2000, members: [] },
    { name: "physics", gid: 3001, members: ["ada", "bob"] },
  ];
  const { state, read } = directory([user("ada", 2000), user("bob", 2001)], groups);
  state.enumerates = false;
  const found = await read(emptyService, { extraGroups: ["hpc"] });
  assert.deepEqual([namesOf(found.users), namesOf(found.groups)], [["ada"], ["hpc", "ada", "physics"]]);
  state.groups = groups.with(0, { name: "hpc", gid: 3000, members: [] });
  assert.deepEqual((await read(found, { extraGroups: ["hpc"] })).users, []);
});

test("nodes get the users in the range with their groups, but no system groups unless they are named", () => {
  const local = {
    users: [
      user("root", 0),
      user("slurm", 64_030),
      user("ada", 2000, { gid: 100 }),
      user("old", 2001, { expiresDay: 10 }),
    ],
    groups: [
      { name: "sudo", gid: 27, members: ["ada"] },
      { name: "users", gid: 100, members: ["ada"] },
      { name: "render", gid: 105, members: ["ada"] },
      { name: "team", gid: 3000, members: ["ada", "old"] },
    ],
  };
  const remote = {
    users: [user("ada", 5000), user("bob", 2002, { expiresDay: 11 })],
    groups: [
      { name: "team", gid: 3000, members: ["bob"] },
      { name: "campus", gid: 500_000, members: ["bob"] },
      { name: "unrelated", gid: 500_001, members: ["eve"] },
    ],
  };
  const extra = { extraUsers: ["slurm", "root"], extraGroups: ["render"] };
  const { users, groups } = selectAccounts([local, remote], { ...rule, ...extra }, 10);
  assert.deepEqual(
    users.map(({ name, uid }) => `${name}:${uid}`),
    ["ada:2000", "bob:2002", "slurm:64030"],
  );
  assert.deepEqual(
    groups.map(({ name, members }) => `${name}:${members.join()}`),
    ["users:", "render:ada", "team:ada,bob", "campus:bob"],
  );
});
