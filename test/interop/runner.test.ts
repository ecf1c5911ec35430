import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { isolation } from "../runner/machine.ts";
import { packageSelection } from "../runner/packages.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const checkout = join(import.meta.dirname, "../..");

test("an isolated command keeps its mounts, namespaces and host name, and cannot write the accounts", async (t) => {
  const directory = temporaryDirectory(t);
  const namespace = `provision-isolated-${process.pid}`;
  const script = `mount -t tmpfs none "$0"; ip netns add "$1"; hostname "$1"
    for file in /etc/passwd /etc/group; do [ ! -w $file ] || echo "$file is writable"; done`;
  const { stdout } = await execa("env", [...isolation, "sh", "-ec", script, directory, namespace]);
  assert.equal(stdout, "");
  assert.ok(!readFileSync("/proc/self/mounts", "utf8").includes(directory));
  assert.ok(!existsSync(`/run/netns/${namespace}`));
  assert.notEqual(hostname(), namespace);
});

test("an isolated command does not find the machine's lab or its agent", async () => {
  const machine = `mount -t tmpfs none /run; mkdir /run/provision /run/provision-lab
    touch /run/provision/agent.sock /run/provision-lab/provision.yaml; exec "$@"`;
  const find = ["find", "/run/provision", "/run/provision-lab", "-type", "f"];
  const { stdout } = await execa("unshare", ["--mount", "sh", "-ec", machine, "sh", ...isolation, ...find]);
  assert.equal(stdout, "");
});

test("a test file gets the large packages that it or its modules use, and no others", async (t) => {
  // This stand-in makes every package look missing.
  const bin = temporaryDirectory(t);
  writeFileSync(join(bin, "dpkg-query"), "#!/bin/sh\n", { mode: 0o755 });
  const listed = async (...selection: string[]): Promise<string[]> => {
    const options = { cwd: checkout, env: { PATH: `${bin}:${process.env["PATH"]}` }, lines: true } as const;
    return (await execa("scripts/test-packages", ["--list", ...selection], options)).stdout;
  };
  const packagesOf = (name: string): Promise<string[]> =>
    listed(...packageSelection([{ name: `test/${name}.test.ts`, step: "", cores: 1, needs: [] }], checkout));
  const base = await packagesOf("interop/bootp");
  const beyondBase = (packages: string[]): string[] => packages.filter((name) => !base.includes(name));
  assert.ok(base.includes("udhcpc") && base.includes("iproute2"));
  assert.ok(!(await packagesOf("unit/architecture")).includes("udhcpc"));
  assert.deepEqual(beyondBase(await packagesOf("interop/head")), []);
  const inDefaultRun = await packagesOf("boot/one-core/one-node");
  assert.deepEqual(beyondBase(inDefaultRun), []);
  assert.ok(inDefaultRun.includes("ovmf") && !inDefaultRun.includes("etcd-server"));
  // Only a support module of that file names the browser's program.
  assert.ok(beyondBase(await packagesOf("interop/dashboard")).includes("fonts-dejavu-core"));
  assert.ok(!base.includes("vagrant-libvirt") && (await listed("--all")).includes("vagrant-libvirt"));
});
