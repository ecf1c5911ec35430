import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Accounts,
  mergeAccounts,
  noAccounts,
  nothingAdded,
  type User,
} from "../../../../common/accounts.ts";
import { imageFiles } from "../../../support/nodes/node-root.ts";

const image = {
  passwd: imageFiles["/etc/passwd"],
  group: imageFiles["/etc/group"],
  shells: imageFiles["/etc/shells"],
};

function user(name: string, uid: number, shell = "/bin/bash"): User {
  return { name, uid, gid: uid, gecos: "", home: `/home/${name}`, shell };
}

const merge = (accounts: Partial<Accounts>) =>
  mergeAccounts(image, nothingAdded, { ...noAccounts, ...accounts });

test("the head's accounts follow the image's, and a later merge restores the image's files", () => {
  const groups = [
    { name: "ada", gid: 2000, members: [] },
    { name: "render", gid: 105, members: ["ada"] },
  ];
  const merged = merge({ users: [user("ada", 2000)], groups });
  assert.equal(merged.passwd, `${image.passwd}ada:*:2000:2000::/home/ada:/bin/bash\n`);
  assert.equal(merged.group, "root:x:0:\nrender:x:991:vendor,ada\nvendor:x:1500:\nada:*:2000:\n");
  assert.deepEqual(merged.clashes, []);
  const { passwd, group } = mergeAccounts({ ...image, ...merged }, merged.added, noAccounts);
  assert.deepEqual({ passwd, group }, { passwd: image.passwd, group: image.group });
});

test("an account that was created on the running node survives a merge", () => {
  const merged = merge({ users: [user("ada", 2000)] });
  const munge = "munge:x:990:990::/:/usr/sbin/nologin\n";
  const { passwd } = mergeAccounts({ ...image, passwd: merged.passwd + munge }, merged.added, noAccounts);
  assert.equal(passwd, image.passwd + munge);
});

test("an account whose ID or name the image uses differently is left out and reported", () => {
  const merged = merge({
    users: [user("bob", 1500), user("vendor", 2001)],
    groups: [
      { name: "bob", gid: 1500, members: [] },
      { name: "render", gid: 3000, members: [] },
      { name: "team", gid: 3001, members: ["bob", "vendor"] },
    ],
  });
  assert.equal(merged.passwd, image.passwd);
  assert.equal(merged.group, `${image.group}team:*:3001:\n`);
  assert.deepEqual(
    merged.clashes.map(({ subject }) => subject),
    ["user bob", "user vendor", "group bob", "group render"],
  );
  assert.match(merged.clashes[0]?.message ?? "", /UID 1500 belongs to the user vendor/);
});

test("an account that the image has with the same ID is never removed", () => {
  const merged = merge({
    users: [user("vendor", 1500)],
    groups: [{ name: "render", gid: 991, members: ["vendor"] }],
  });
  assert.deepEqual([merged.added, merged.clashes], [nothingAdded, []]);
});

test("a missing shell is replaced, unless it restricts the user", () => {
  const shells = [
    "/usr/bin/zsh",
    "/usr/bin/sh",
    "/sbin/nologin",
    "/bin/false",
    "/usr/bin/git-shell",
    "/bin/rbash",
  ];
  const { passwd } = merge({ users: shells.map((shell, at) => user(`u${at}`, 2000 + at, shell)) });
  assert.deepEqual(passwd.match(/(?<=^u\d:.*:)[^:\n]*$/gm), ["/bin/bash", "/bin/sh", ...shells.slice(2)]);
});

test("the NIS lines of an image keep their text and their order", () => {
  const nis = {
    passwd: `${image.passwd}+@admins::::::\n+:*:::::/sbin/nologin\n`,
    group: `${image.group}+:::\n`,
  };
  const merged = mergeAccounts({ ...image, ...nis }, nothingAdded, {
    users: [user("ada", 2000)],
    groups: [],
  });
  assert.deepEqual(
    [merged.passwd, merged.group],
    [`${nis.passwd}ada:*:2000:2000::/home/ada:/bin/bash\n`, nis.group],
  );
});
