import assert from "node:assert/strict";
import { chmodSync, chownSync, mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { treeChanges } from "../support/general/file-tree.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { System } from "../unit/admin/install/system.ts";

/** The real commands, with groupadd, file owners and a terminal. Needs root. */
const checkout = resolve(import.meta.dirname, "../..");
const unit = "/etc/systemd/system/provision.service";

function debian(t: TestContext): System {
  const system = new System(t, {
    "/etc/passwd": "root:x:0:0::/root:/bin/sh\n",
    "/etc/group": "root:x:0:\nusers:x:100:\n",
    "/etc/group-": "root:x:0:\n",
    "/var/lib/other": "",
  });
  system.write("/etc/gshadow", "root:*::\nusers:*::\n", 0o640);
  system.write("/usr/local/bin/mon", "another program", 0o750);
  chownSync(system.file("/usr/local/bin/mon"), 12, 34);
  chmodSync(system.file("/usr/local/bin/mon"), 0o4750);
  return system;
}

function script(system: System, ...words: string[]) {
  return execa(join(checkout, "scripts/install"), [...words, "--root", system.directory], { reject: false });
}

test("scripts/install and --remove leave the system as it was", async (t) => {
  const system = debian(t);
  const before = system.tree();
  const installed = await script(system);
  assert.equal(installed.exitCode, 0, installed.stderr);
  assert.match(
    installed.stdout,
    /^replace \/usr\/local\/bin\/mon -> .* \(original: \S+mon\.pre_provision\)$/m,
  );
  assert.match(system.read("/etc/group"), /^provision:/m);
  assert.match(system.read("/etc/bash_completion.d/provision"), /^complete .* provision$/m);

  system.write(unit, `${system.read(unit)}# mine\n`);
  const unasked = await script(system, "--remove", "--json");
  assert.equal(unasked.exitCode, 1);
  assert.match(unasked.stderr, /not finished: kept \S+provision\.service\ntry: --force/);
  const { changes } = JSON.parse(unasked.stdout) as { changes: { name: string; difference?: string }[] };
  assert.match(changes.find(({ name }) => name === unit)?.difference ?? "", /^\+# mine$/m);

  for (const answer of ["n", "y"]) {
    assert.match(system.read(unit), /# mine/);
    const command = `${checkout}/scripts/install --remove --root ${system.directory}`;
    const terminal = execa("script", ["-qec", command, "/dev/null"]);
    terminal.stdout.on("data", (chunk: Buffer) => {
      if (chunk.includes("[y/N]")) terminal.stdin.write(`${answer}\n`);
    });
    assert.match((await terminal).stdout, /\+# mine[^]*Remove it\? \[y\/N\]/);
  }
  assert.deepEqual(treeChanges(before, system.tree()), []);
});

test("data and a group with members stay until a confirmed purge", async (t) => {
  const system = debian(t);
  await script(system);
  system.write("/etc/group", system.read("/etc/group").replace(/^provision:.*/m, "$&root"));
  system.write("/var/lib/provision/provision.db", "");
  assert.match(
    (await script(system, "--remove")).stdout,
    /^keep +group provision: it has members \(root\)$/m,
  );
  const unconfirmed = await script(system, "--remove", "--purge");
  assert.equal(unconfirmed.exitCode, 2);
  assert.ok("/var/lib/provision/provision.db" in system.tree());
  assert.equal((await script(system, "--remove", "--purge", "--yes")).exitCode, 0);
  assert.deepEqual(
    Object.keys(system.tree()).filter((path) => path.includes("provision")),
    [],
  );
  assert.doesNotMatch(system.read("/etc/group"), /provision/);
});

test("install warns if only root can reach the checkout", async (t) => {
  const directory = temporaryDirectory(t);
  mkdirSync(join(directory, "checkout"));
  const privateInstall = `mount --rbind "$2" "$1/checkout" && exec "$1/checkout/scripts/install" --dry-run --root "$3"`;
  const install = (): Promise<{ stdout: string; stderr: string }> =>
    execa("unshare", ["--mount", "sh", "-c", privateInstall, "sh", directory, checkout, debian(t).directory]);
  assert.match((await install()).stderr, /^provision: only root can run the commands: .*\/checkout$/m);
  chmodSync(directory, 0o755);
  const open = await install();
  assert.equal(open.stderr, "");
  assert.ok(open.stdout.includes(` /usr/local/bin/mexec -> ${directory}/checkout/scripts/mexec\n`));
});
