import assert from "node:assert/strict";
import { existsSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { installHead, type Source, uninstallHead } from "../../../../server/admin/install/head.ts";
import type { Session } from "../../../../server/admin/install/session.ts";
import { treeChanges } from "../../../support/general/file-tree.ts";
import { System } from "./system.ts";

const completion = { bash: "bash\n", zsh: "zsh\n", mon: "mon\n" };
const checkout: Source = { kind: "checkout", commandDirectory: "/opt/new/scripts", completion };
const install = (source: Source) => (session: Session) => installHead(session, source);
const uninstall = (session: Session): Promise<void> => uninstallHead(session, { purge: false });

const unit = "/etc/systemd/system/provision.service";
const enabled = "/etc/systemd/system/multi-user.target.wants/provision.service";
const commands = ["provision", "mon", "mexec", "mps", "mkill", "mpmake", "mpcc"];

/** Returns a system on which the script of the first release has installed a checkout, and the service is enabled. */
function released(t: TestContext, { checkoutExists = true } = {}): System {
  const system = new System(t, {
    [unit]: readFileSync(join(import.meta.dirname, "released.service"), "utf8"),
    "/etc/bash_completion.d/provision": "# Written by Provision's scripts/install.\ncomplete\n",
    "/etc/bash_completion.d/mon": "# Written by Provision's scripts/install.\ncomplete\n",
  });
  if (checkoutExists) system.write("/opt/old/package.json", '{\n  "name": "provision"\n}\n');
  for (const name of commands) system.link(`/usr/local/bin/${name}`, `/opt/old/scripts/${name}`);
  system.link(enabled, unit);
  return system;
}

function files(system: System): string[] {
  return Object.entries(system.tree())
    .filter(([path, description]) => !description.startsWith("40") && !/^\/(?:opt|var)\//.test(path))
    .map(([path]) => path);
}

test("a released installation upgrades to a checkout, and none of its files counts as an original", async (t) => {
  for (const checkoutExists of [true, false]) {
    const system = released(t, { checkoutExists });
    await system.run(install(checkout));
    assert.deepEqual(system.conflicts, []);
    for (const name of commands)
      assert.equal(readlinkSync(system.file(`/usr/local/bin/${name}`)), `/opt/new/scripts/${name}`);
    assert.match(system.read(unit), /^ExecStart=\/usr\/local\/bin\/provision serve$[^]*^NoNewPrivileges=/m);
    assert.equal(readlinkSync(system.file(enabled)), unit);
    await system.run(uninstall);
    assert.deepEqual(files(system), []);
  }
});

test("a released installation can be uninstalled directly", async (t) => {
  const system = released(t);
  await system.run(uninstall);
  assert.deepEqual(files(system), []);
});

test("the package removes what would shadow it, and the service stays enabled", async (t) => {
  const recorded = released(t);
  await recorded.run(install(checkout));
  for (const system of [released(t), recorded]) {
    await system.run(install({ kind: "deb" }));
    assert.deepEqual(files(system), [
      "/etc/sysctl.d/30-provision.conf",
      enabled,
      "/etc/systemd/system/nfs-server.service.d/provision.conf",
      "/etc/systemd/system/nfsdcld.service.d/provision.conf",
    ]);
    assert.equal(readlinkSync(system.file(enabled)), "/usr/lib/systemd/system/provision.service");
  }
});

test("an edited unit survives the move to the package, and starts the package's command", async (t) => {
  const system = released(t);
  const edited = system.read(unit).replace("[Service]\n", "[Service]\nEnvironment=PROVISION_LOG=debug\n");
  system.write(unit, edited);
  await system.run(install({ kind: "deb" }));
  assert.match(system.conflicts[0]?.difference ?? "", /^\+Environment=PROVISION_LOG=debug$/m);
  assert.equal(system.read(unit), edited);
  assert.equal(readlinkSync(system.file("/usr/local/bin/provision")), "/usr/bin/provision");
});

test("a checkout does not install over the package", async (t) => {
  const system = new System(t, { "/usr/lib/systemd/system/provision.service": "" });
  const before = system.tree();
  await assert.rejects(system.run(install(checkout)), /would shadow it/);
  assert.deepEqual(system.tree(), before);
});

test("another project's command and the administrator's enabled unit return", async (t) => {
  const system = new System(t, { "/opt/other/scripts/mon": "", [unit]: "[Service]\n" });
  system.link("/usr/local/bin/mon", "/opt/other/scripts/mon");
  system.link(enabled, unit);
  const before = system.tree();
  await system.run(install(checkout));
  system.write("/etc/exports.d/provision.exports", "left by a head that crashed");
  await system.run(uninstall);
  assert.deepEqual(treeChanges(before, system.tree()), []);
});

test("links that npm created are left to npm", async (t) => {
  const system = new System(t);
  system.link("/usr/local/bin/provision", "../lib/node_modules/provision/scripts/provision");
  const commandDirectory = "/usr/local/lib/node_modules/provision/scripts";
  await system.run(install({ kind: "npm", commandDirectory, completion }));
  assert.match(readlinkSync(system.file("/usr/local/bin/provision")), /^\.\./);
  assert.ok(existsSync(system.file(unit)));
});

test("links to a checkout inside the tree are valid on the machine that the tree becomes", async (t) => {
  const system = new System(t);
  await system.run(install({ ...checkout, commandDirectory: system.file("/opt/provision/scripts") }));
  assert.equal(readlinkSync(system.file("/usr/local/bin/mon")), "/opt/provision/scripts/mon");
});
