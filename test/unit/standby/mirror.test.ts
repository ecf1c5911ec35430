import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfig } from "../../../server/state/config/load.ts";
import { type Decision, decide, type Digests, unapplied } from "../../../server/standby/mirror/decide.ts";
import { isOnSharedStorage } from "../../../server/base/os/shared-storage.ts";
import { directoryProblems } from "../../../server/standby/mirror/machine-checks.ts";
import { reportProblems } from "../../../server/standby/mirror/report.ts";

const agreed = { local: "a", shared: "a" };

const cases: readonly [what: string, now: Digests, base: Digests, active: Decision, standby: Decision][] = [
  ["a local edit", { local: "b", shared: "a" }, agreed, "publish", "edited"],
  ["a local deletion", { shared: "a" }, agreed, "publish", "apply"],
  ["a change that the head missed", { local: "a", shared: "b" }, agreed, "apply", "apply"],
  ["a deletion that the head missed", { local: "a" }, agreed, "apply", "apply"],
  ["a change on both sides", { local: "b", shared: "c" }, agreed, "apply", "apply"],
  ["an item on an empty disk", { shared: "a" }, {}, "apply", "apply"],
  [
    "a copy with this machine's keys",
    { local: "b", shared: "a" },
    { local: "b", shared: "a" },
    "equal",
    "equal",
  ],
  [
    "a tag that waits for its version",
    { local: "a", shared: "b" },
    { local: "a", shared: unapplied },
    "apply",
    "apply",
  ],
  [
    "a move of a waiting tag",
    { local: "c", shared: "b" },
    { local: "a", shared: unapplied },
    "publish",
    "apply",
  ],
];

for (const [what, now, base, active, standby] of cases) {
  test(`${what} leads to ${active} on the active head and to ${standby} on the standby`, () => {
    assert.deepEqual([decide(now, base, true), decide(now, base, false)], [active, standby]);
  });
}

const mountinfo = `22 1 254:1 / / rw,relatime shared:1 - ext4 /dev/vda1 rw
40 22 0:40 / /home rw,relatime shared:20 - autofs systemd-1 rw,fd=52
41 40 0:45 / /home rw,relatime shared:21 - nfs4 files:/home rw,vers=4.2
42 41 254:2 / /home/scratch rw - xfs /dev/vda2 rw
`;

test("only directories on a file server count as shared storage", () => {
  const directories = ["/home", "/home/ada", "/home/scratch", "/homes", "/"];
  assert.deepEqual(
    directories.filter((each) => isOnSharedStorage(each, mountinfo)),
    ["/home", "/home/ada"],
  );
});

test("a head reports exports that it lacks, and those of a file server that it has not mounted", () => {
  const text = `{ interface: eth1, address: 10.0.1.1, subnet: 10.0.1.0/24, pool: 10.0.1.200-10.0.1.250, loaderDirectory: /usr,
    sharedSource: "files:/shared", exports: { /home: { source: "files:/home" }, /no-such-directory: {} } }`;
  const problems = directoryProblems(parseConfig(text, "provision.yaml"), mountinfo);
  assert.deepEqual(
    problems.map(({ message, blocks }) => [message.split(",")[0], blocks]),
    [
      ["/no-such-directory does not exist", true],
      ["/srv/provision/shared is not mounted", false],
    ],
  );
});

test("heads with different accounts get a warning", () => {
  const head = (accounts: string) => ({ name: accounts, report: { versions: {}, problems: [], accounts } });
  assert.deepEqual(reportProblems([head("a"), head("a")]), []);
  assert.match(reportProblems([head("a"), head("b")])[0]?.message ?? "", /different users or groups/);
});
