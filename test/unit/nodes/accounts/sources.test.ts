import assert from "node:assert/strict";
import { test } from "node:test";
import type { UserGroup } from "../../../../common/accounts.ts";
import { describeOmission, leftOut } from "../../../../server/nodes/accounts/left-out.ts";
import {
  type HeadUser,
  type NssService,
  pairWithKeys,
  servicesOf,
} from "../../../../server/nodes/accounts/nss.ts";
import {
  emptyService,
  readService,
  type ServiceAccounts,
} from "../../../../server/nodes/accounts/read-service.ts";
import { type AccountRule, selectAccounts } from "../../../../server/nodes/accounts/select.ts";

const rule: AccountRule = {
  uidMin: 1000,
  uidMax: 60_000,
  extraUsers: [],
  extraGroups: [],
  checkAccess: true,
};

function user(name: string, uid: number, more: Partial<HeadUser> = {}): HeadUser {
  return { name, uid, gid: uid, gecos: "", home: `/home/${name}`, shell: "/bin/sh", ...more };
}

const namesOf = (entries: readonly { name: string }[]): string[] => entries.map(({ name }) => name);

/** A directory service. As with getent, its lookups return nothing while it is down. */
function directory(users: HeadUser[], groups: UserGroup[] = []) {
  const state = { users, groups, enumerates: true, down: false, homes: [] as number[] };
  const unlessDown = <T>(entries: T[]): T[] => (state.down ? [] : entries);
  const byName = <T extends { name: string }>(entries: T[], keys: readonly string[]): Map<string, T> =>
    new Map(unlessDown(entries).flatMap((entry) => (keys.includes(entry.name) ? [[entry.name, entry]] : [])));
  const service: NssService = {
    isLocal: false,
    hidesOutages: false,
    list: async () => ({
      users: unlessDown(state.enumerates ? state.users : []),
      groups: unlessDown(state.enumerates ? state.groups : []),
    }),
    users: async (keys) => byName(state.users, keys),
    groups: async (keys) => byName(state.groups, keys),
    usersById: async (uids) => unlessDown(state.users.filter(({ uid }) => uids.includes(uid))),
    groupsById: async (gids) => unlessDown(state.groups.filter(({ gid }) => gids.includes(gid))),
    memberships: async (names) =>
      new Map(
        names.map((name) => [
          name,
          unlessDown(state.groups).flatMap(({ gid, members }) => (members.includes(name) ? [gid] : [])),
        ]),
      ),
    doubt: async () => (state.down ? "it is unavailable" : undefined),
  };
  const read = (previous: ServiceAccounts = emptyService, extra: Partial<AccountRule> = {}) =>
    readService(service, previous, {
      rule: { ...rule, ...extra },
      members: [],
      homeOwners: async () => state.homes,
    });
  return { state, service, read };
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

test("a member that only `id` shows is found by its home directory, and a group without a name is reported", async () => {
  const { state, service, read } = directory(
    [user("ada", 2000), user("nested", 2001), user("outsider", 2002)],
    [{ name: "hpc", gid: 3000, members: ["ada"] }],
  );
  Object.assign(state, { enumerates: false, homes: [2001, 2002] });
  service.memberships = async (names) =>
    new Map(names.map((name) => [name, name === "outsider" ? [] : [3000, 3999]]));
  const sources = [await read(emptyService, { extraGroups: ["hpc"] })];
  const copied = selectAccounts(sources, rule, 0);
  assert.deepEqual(copied.groups, [{ name: "hpc", gid: 3000, members: ["ada", "nested"] }]);
  assert.deepEqual(leftOut({ sources, rule, copied, today: 0 }), [
    { reason: "not copied, because the head finds no group with this GID", names: ["3999"] },
  ]);
});

test("a caching service that loses its only user is down, unless it still has the user's group", async () => {
  const { state, service, read } = directory(
    [user("ada", 2000)],
    [{ name: "people", gid: 2000, members: [] }],
  );
  Object.assign(state, { enumerates: false });
  service.hidesOutages = true;
  const named = { extraUsers: ["ada"] };
  const before = await read(emptyService, named);
  state.users = [];
  assert.deepEqual((await read(before, named)).users, []);
  state.groups = [];
  await assert.rejects(read(before, named), /users and groups disappeared/);
});

test("each key is paired with its own entry when some keys are missing and others are spelled differently", async () => {
  const lookUp = async (keys: readonly string[]) =>
    keys.filter((key) => !key.startsWith("gone")).map((key) => ({ name: `${key.toLowerCase()}@campus` }));
  const pairs = await pairWithKeys(["gone1", "Ada", "bob", "gone2", "BOB"], lookUp);
  assert.deepEqual(
    pairs.map(([key, { name }]) => `${key}=${name}`),
    ["Ada=ada@campus", "bob=bob@campus", "BOB=bob@campus"],
  );
});

test("everyone who is left out is reported with the reason, except system accounts", () => {
  const local = {
    users: [user("old", 2001, { expiresDay: 10 })],
    others: [user("munge", 104), user("libvirt-qemu", 64_055)],
    groups: [
      { name: "render", gid: 105, members: ["munge", "ghost"] },
      { name: "staff", gid: 50, members: [] },
    ],
  };
  const remote = {
    users: [user("munge", 2005), user("ada", 2002), user("eve", 2003, { refusal: "denied" })],
    others: [user("far", 731_201_104), user("farther", 1_234_401_105)],
    groups: [{ name: "staff", gid: 3000, members: ["ada"] }],
  };
  const sources = [local, remote];
  const report = (checkAccess: boolean): string[] => {
    const own = { ...rule, extraUsers: ["typo"], extraGroups: ["render"], checkAccess };
    const copied = selectAccounts(sources, own, 10);
    assert.deepEqual(namesOf(copied.users), checkAccess ? ["ada"] : ["ada", "eve"]);
    return leftOut({ sources, rule: own, copied, today: 10 }).map((finding) => describeOmission(finding, 1));
  };
  assert.deepEqual(report(true), [
    "not found: typo",
    "not copied, because no source knows this member of accounts.extraGroups: ghost",
    "not copied, because cluster.users does not include the UID (731201104-1234401105): far and 1 more",
    "not copied, because the account has expired: old",
    "not copied, because SSSD denies access: eve",
    "not copied, because an earlier source has this user name with another UID: munge (2005)",
    "not copied, because an earlier source has this group name with another GID: staff (3000)",
  ]);
  assert.match(report(false).join("\n"), /^copied although SSSD denies access.*: eve$/m);
});
