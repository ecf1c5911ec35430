import assert from "node:assert/strict";
import fs, {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  rmSync,
  statSync,
  utimesSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { test, type TestContext } from "node:test";
import { applyFeature, type Change, undoFeature } from "../../../../server/admin/install/changes.ts";
import type { Session } from "../../../../server/admin/install/session.ts";
import { treeChanges } from "../../../support/general/file-tree.ts";
import { System } from "./system.ts";

const manifest = "/var/lib/provision-install/manifest.json";

const changes: Change[] = [
  { type: "file", path: "/etc/chrony.conf", content: "allow nodes\n" },
  { type: "file", path: "/etc/new/deep/key", content: Uint8Array.of(0, 255, 128), mode: 0o400 },
  { type: "link", path: "/etc/network/interfaces.d/eth1", target: "/opt/eth1" },
];

function systemWithOriginals(t: TestContext): System {
  const system = new System(t, { "/etc/network/interfaces.d/eth1": "auto eth1\n", "/var/lib/other": "" });
  system.write("/etc/chrony.conf", Uint8Array.of(35, 255, 0, 10), 0o640);
  return system;
}

const apply =
  (list: readonly Change[] = changes, feature = "time") =>
  (session: Session) =>
    applyFeature(session, feature, list);
const undo =
  (feature = "time") =>
  (session: Session) =>
    undoFeature(session, feature);
const chrony = (content: string): Change[] => [{ type: "file", path: "/etc/chrony.conf", content }];

test("undoing restores bytes, mode and time, and removes what was created", async (t) => {
  const system = systemWithOriginals(t);
  utimesSync(system.file("/etc/chrony.conf"), 1000, 1000);
  const before = system.tree();
  await system.run(apply());
  const installed = system.tree();
  assert.equal(installed["/etc/chrony.conf.pre_provision"], before["/etc/chrony.conf"]);
  assert.equal(system.read("/etc/chrony.conf"), "allow nodes\n");
  assert.match(installed["/etc/new/deep/key"] ?? "", /^100400 /);
  assert.match(installed[manifest] ?? "", /^100600 /);
  assert.deepEqual(await system.run(apply()), []);
  assert.deepEqual(system.tree(), installed);
  await system.run(undo());
  assert.deepEqual(system.tree(), before);
  assert.equal(statSync(system.file("/etc/chrony.conf")).mtimeMs, 1_000_000);
  assert.deepEqual(await system.run(undo()), []);
});

test("a dry run changes nothing and lists the actions of the real run", async (t) => {
  const system = systemWithOriginals(t);
  for (const step of [apply(), apply(chrony("v2\n")), undo()]) {
    const before = system.tree();
    const predicted = await system.run(step, { dryRun: true });
    assert.deepEqual(system.tree(), before);
    assert.notDeepEqual(predicted, []);
    assert.deepEqual(await system.run(step), predicted);
  }
});

test("an empty tree is empty again, and the umask has no effect", async (t) => {
  const system = new System(t);
  const umask = process.umask(0o077);
  t.after(() => process.umask(umask));
  await system.run(apply());
  assert.match(system.tree()["/etc/new"] ?? "", /^40755 /);
  assert.match(system.tree()["/etc/chrony.conf"] ?? "", /^100644 /);
  await system.run(undo());
  assert.deepEqual(system.tree(), {});
});

test("an original is not kept in a directory where it would be read", async (t) => {
  const read = ["/etc/bash_completion.d/a", "/etc/dnsmasq.d/a", "/usr/local/share/zsh/site-functions/_a"];
  const ignored = ["/etc/sysctl.d/a.conf", "/etc/exports.d/a.exports"];
  const paths = [...read, ...ignored];
  const system = new System(t, Object.fromEntries(paths.map((path) => [path, "old"])));
  await system.run(apply(paths.map((path) => ({ type: "file", path, content: "new" }))));
  assert.deepEqual(
    Object.keys(system.tree())
      .filter((path) => path.endsWith(".pre_provision"))
      .toSorted(),
    [...read.map((path) => `/var/lib/provision-install/originals${path}`), ...ignored]
      .map((path) => `${path}.pre_provision`)
      .toSorted(),
  );
});

test("an update keeps the first original, and an unrelated .pre_provision file is not overwritten", async (t) => {
  const system = systemWithOriginals(t);
  system.write("/etc/chrony.conf.pre_provision", "the administrator's copy");
  const before = system.tree();
  await system.run(apply(chrony("v1\n")));
  assert.deepEqual(await system.run(apply(chrony("v2\n"))), ["update /etc/chrony.conf"]);
  assert.equal(system.tree()["/etc/chrony.conf.pre_provision.1"], before["/etc/chrony.conf"]);
  await system.run(undo());
  assert.deepEqual(system.tree(), before);
});

test("an edited file is overwritten only with consent", async (t) => {
  const system = systemWithOriginals(t);
  const before = system.tree();
  await system.run(apply(chrony("v1\n")));
  system.write("/etc/chrony.conf", "v1\nmine\n");
  assert.deepEqual(await system.run(apply(chrony("v1\n")), { overwrite: true }), ["keep /etc/chrony.conf"]);
  for (const step of [apply(chrony("v2\n")), undo()]) {
    assert.deepEqual(await system.run(step), ["keep /etc/chrony.conf"]);
    assert.match(system.conflicts[0]?.difference ?? "", /^ v1\n\+mine$/m);
    assert.equal(system.read("/etc/chrony.conf"), "v1\nmine\n");
  }
  await system.run(undo(), { overwrite: true });
  assert.deepEqual(system.tree(), before);
});

test("a changed mode, a redirected link and a missing original also need consent", async (t) => {
  const system = systemWithOriginals(t);
  await system.run(apply());
  rmSync(system.file("/etc/chrony.conf.pre_provision"));
  chmodSync(system.file("/etc/new/deep/key"), 0o440);
  rmSync(system.file("/etc/network/interfaces.d/eth1"));
  system.link("/etc/network/interfaces.d/eth1", "/elsewhere");
  const edited = system.tree();
  await system.run(undo());
  assert.deepEqual(system.tree(), edited);
  const text = system.conflicts.map(({ reason, difference }) => `${reason}\n${difference}`).join("\n");
  assert.match(text, /\+link to \/elsewhere[^]*\+file with mode 0440[^]*pre_provision, is missing/);
});

test("the original returns if the installed file was deleted, and a directory in its place stays", async (t) => {
  const system = systemWithOriginals(t);
  const before = system.tree();
  await system.run(apply());
  rmSync(system.file("/etc/chrony.conf"));
  rmSync(system.file("/etc/new/deep/key"));
  system.write("/etc/new/deep/key/mine", "");
  await system.run(undo(), { overwrite: true });
  assert.equal(system.tree()["/etc/chrony.conf"], before["/etc/chrony.conf"]);
  assert.ok(existsSync(system.file("/etc/new/deep/key/mine")));
});

test("features are undone separately and can share a directory, but not a file", async (t) => {
  const system = new System(t);
  const file = (name: string): Change[] => [{ type: "file", path: `/etc/shared/${name}`, content: name }];
  await system.run(apply(file("a"), "slurm"));
  await system.run(apply(file("b"), "haproxy"));
  await assert.rejects(system.run(apply(file("a"), "haproxy")), /belongs to the feature slurm/);
  assert.deepEqual(await system.run(undo("slurm")), ["remove /etc/shared/a"]);
  await system.run(undo("haproxy"));
  assert.deepEqual(system.tree(), {});
});

test("a created directory stays if it holds other files", async (t) => {
  const system = systemWithOriginals(t);
  const before = system.tree();
  await system.run(apply());
  system.write("/etc/new/mine", "");
  await system.run(undo());
  assert.deepEqual(treeChanges(before, system.tree()), ["added /etc/new", "added /etc/new/mine"]);
});

test("a refusal is reported before anything changes", async (t) => {
  const system = systemWithOriginals(t);
  system.write("/etc/new", "a file");
  await assert.rejects(system.run(apply()), /\/etc\/new is not a directory/);
  rmSync(system.file("/etc/new"));
  mkdirSync(system.file("/etc/new/deep/key"), { recursive: true });
  const before = system.tree();
  await assert.rejects(system.run(apply()), /not a regular file or a link/);
  assert.deepEqual(system.tree(), before);
});

test("symbolic links are resolved inside the tree, and a replaced link is restored", async (t) => {
  const outside = new System(t, { "/target": "outside" });
  const system = new System(t, { [`${outside.directory}/placeholder`]: "" });
  system.link("/etc/new", outside.directory);
  system.link("/etc/chrony.conf", outside.file("/target"));
  const before = system.tree();
  await system.run(apply());
  assert.ok(existsSync(system.file(`${outside.directory}/deep/key`)));
  assert.deepEqual(readdirSync(outside.directory), ["target"]);
  assert.equal(outside.read("/target"), "outside");
  assert.equal(readlinkSync(system.file("/etc/chrony.conf.pre_provision")), outside.file("/target"));
  await system.run(undo());
  assert.deepEqual(system.tree(), before);
});

test("a newer or damaged manifest and a second installer are refused", async (t) => {
  const system = systemWithOriginals(t);
  await system.run(async (session) => {
    await apply()(session);
    await assert.rejects(system.run(undo()), /another provision install or uninstall is running/);
  });
  for (const [text, message] of [
    ['{"version":2}', /has format 2/],
    ['{"version":1}', /is damaged/],
    ["", /is damaged/],
  ] as const) {
    system.write(manifest, text);
    const before = system.tree();
    await assert.rejects(system.run(undo()), message);
    assert.deepEqual(system.tree(), before);
  }
});

/** Runs a step whose file operations all fail after the first `count`, as after a crash. Returns true if it finished. */
async function crashAfter(t: TestContext, count: number, step: () => Promise<unknown>): Promise<boolean> {
  let left = count;
  const names = ["renameSync", "linkSync", "rmdirSync", "chmodSync", "symlinkSync"] as const;
  const mocks = names.map((name) => {
    const real = fs[name] as (...args: unknown[]) => unknown;
    return t.mock.method(fs, name, (...args: unknown[]) => {
      if (left-- <= 0) throw new Error("crash");
      return real(...args);
    });
  });
  syncBuiltinESMExports();
  await step().catch((error: unknown) => assert.match(String(error), /crash/));
  for (const { mock } of mocks) mock.restore();
  syncBuiltinESMExports();
  return left >= 0;
}

const updated: Change[] = [...chrony("v2\n"), ...changes.slice(2)];

for (const [name, earlier, step] of [
  ["installation", [], apply()],
  ["update", [apply()], apply(updated)],
  ["removal", [apply()], undo()],
] as const) {
  test(`an interrupted ${name} can be finished or undone after any step`, async (t) => {
    const complete = systemWithOriginals(t);
    const before = complete.tree();
    for (const each of [...earlier, step]) await complete.run(each);
    let isFinished = false;
    let count = 0;
    for (; !isFinished; count++) {
      for (const finish of [true, false]) {
        const system = systemWithOriginals(t);
        for (const each of earlier) await system.run(each);
        isFinished = await crashAfter(t, count, () => system.run(step));
        if (finish) {
          await system.run(step);
          assert.deepEqual(treeChanges(complete.tree(), system.tree()), [], `finished after step ${count}`);
        }
        await system.run(undo());
        assert.deepEqual(treeChanges(before, system.tree()), [], `undone after step ${count}`);
      }
    }
    assert.ok(count > 10);
  });
}
