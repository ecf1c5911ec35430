import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { provisionCommand } from "../../server/paths.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

/** Runs `provision setup` in a mount namespace, after the shell commands `prepare`, which get a directory as $d. */
function setup(directory: string, prepare: string, ...words: string[]) {
  const script = `set -e; d=$1; shift; ${prepare}; exec "$@"`;
  return execa(
    "unshare",
    ["--mount", "sh", "-c", script, "sh", directory, provisionCommand, "setup", ...words],
    { reject: false },
  );
}

test("on another distribution, setup lists what is missing and installs nothing", async (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(
    join(directory, "os-release"),
    'ID="opensuse-leap"\nVERSION_ID="15.6"\nPRETTY_NAME="openSUSE Leap 15.6"\n',
  );
  const prepare = 'mount --bind "$d/os-release" /etc/os-release; mount -t tmpfs tmpfs /usr/share/OVMF';
  const { stdout, exitCode } = await setup(directory, prepare);
  assert.equal(exitCode, 0);
  assert.match(
    stdout,
    /on openSUSE Leap 15\.6\. .*\nDEBIAN PACKAGE .*\novmf +\/usr\/share\/OVMF\/\S+ +UEFI machines in provision lab$/,
  );
  assert.deepEqual(JSON.parse((await setup(directory, prepare, "--without-lab", "--json")).stdout), {
    distribution: "openSUSE Leap 15.6",
    supported: false,
    installed: [],
    missing: [],
  });
});

/** Hides skopeo from dpkg's database, and replaces apt-get with a script that records its arguments and exits with `status`. */
function withoutSkopeo(t: TestContext, status: number): { directory: string; prepare: string } {
  const directory = temporaryDirectory(t);
  const packages = readFileSync("/var/lib/dpkg/status", "utf8").split("\n\n");
  writeFileSync(
    join(directory, "status"),
    packages.filter((each) => !each.startsWith("Package: skopeo\n")).join("\n\n"),
  );
  mkdirSync(join(directory, "bin"));
  writeFileSync(join(directory, "calls"), "");
  const aptGet = `#!/bin/sh\necho "$*" >>${directory}/calls\n[ ${status} = 0 ] || echo "E: Failed to fetch" >&2\nexit ${status}\n`;
  writeFileSync(join(directory, "bin/apt-get"), aptGet, { mode: 0o755 });
  return { directory, prepare: 'mount --bind "$d/status" /var/lib/dpkg/status; PATH=$d/bin:$PATH' };
}

test("on Debian, setup installs only the missing packages, and --dry-run only lists them", async (t) => {
  const { directory, prepare } = withoutSkopeo(t, 0);
  const calls = () => readFileSync(join(directory, "calls"), "utf8");
  assert.match((await setup(directory, prepare, "--dry-run")).stdout, /^Would install:\n.*\nskopeo .*$/);
  assert.equal(calls(), "");
  assert.equal((await setup(directory, prepare)).exitCode, 0);
  assert.match(calls(), /^update .*\ninstall -y --no-install-recommends skopeo -q .*\n$/);
});

test("setup shows apt's error and fails", async (t) => {
  const { directory, prepare } = withoutSkopeo(t, 100);
  const { stderr, exitCode } = await setup(directory, prepare);
  assert.equal(exitCode, 1);
  assert.match(stderr, /E: Failed to fetch[^]*cannot install skopeo/);
});

test("on Enterprise Linux, setup installs EL's packages with dnf, and names those that EL lacks", async (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(
    join(directory, "os-release"),
    'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.4"\n',
  );
  mkdirSync(join(directory, "bin"));
  writeFileSync(join(directory, "bin/dnf"), `#!/bin/sh\necho "$*" >${directory}/calls\n`, { mode: 0o755 });
  // Debian's rpm keeps its database in the home directory, so it finds no package here.
  const prepare =
    'mount --bind "$d/os-release" /etc/os-release; mount -t tmpfs tmpfs /usr/share/OVMF; HOME=$d; PATH=$d/bin:$PATH';
  const { stdout, stderr, exitCode } = await setup(directory, prepare);
  assert.equal(exitCode, 0, stderr);
  const calls = readFileSync(join(directory, "calls"), "utf8");
  assert.match(
    calls,
    /^install -y \S+ perl-interpreter hostname .* iproute libatomic .* nfs-utils .* veritysetup /,
  );
  assert.doesNotMatch(calls, /ganesha|mmdebstrap|qemu/);
  assert.match(
    stdout,
    /^For UEFI machines in provision lab: Enterprise Linux has no suitable package for ovmf; /m,
  );
  assert.doesNotMatch(stdout + stderr, /\bapt/);
});
