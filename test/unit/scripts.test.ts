import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../support/general/temporary.ts";

const checkout = join(import.meta.dirname, "../..");

test("the commands find the system's install, even if scripts/ comes first in PATH", async () => {
  const { stdout } = await execa("bash", ["-c", ". scripts/node.sh; command -v install"], {
    cwd: checkout,
    env: { PATH: `${checkout}/scripts:/usr/bin:/bin` },
  });
  assert.equal(stdout, "/usr/bin/install");
});

test("bin/ has only the commands for users, and they run from there", async () => {
  const bin = join(checkout, "bin");
  assert.deepEqual(readdirSync(bin).toSorted(), [
    "mexec",
    "mkill",
    "mon",
    "mpcc",
    "mpmake",
    "mps",
    "provision",
  ]);
  const { stdout } = await execa("provision", ["--version"], { env: { PATH: `${bin}:/usr/bin:/bin` } });
  assert.match(stdout, /\d+\.\d+\.\d+/);
});

/** Returns a clone without npm packages, and a function that runs its scripts/check with a fake npm and few other programs. */
function freshClone(t) {
  const clone = temporaryDirectory(t);
  cpSync(join(checkout, "scripts"), join(clone, "scripts"), { recursive: true });
  writeFileSync(join(clone, "package-lock.json"), "1");
  const programs = join(clone, "programs");
  mkdirSync(programs);
  for (const name of "bash cat chown cut dirname install ln mkdir mv readlink sha256sum uname".split(" "))
    symlinkSync(`/usr/bin/${name}`, join(programs, name));
  writeFileSync(join(clone, "fake-node"), '#!/bin/sh\necho "node $*"\n');
  const npm = `#!/bin/sh
    [ "$1" = ci ] || { echo 10.0.0; exit; }
    echo ci >>installs
    install -D fake-node node_modules/node-linux-${process.arch}/bin/node`;
  writeFileSync(join(programs, "npm"), npm, { mode: 0o755 });
  const check = (...args: string[]) =>
    execa(join(clone, "scripts/check"), args, { env: { PATH: programs }, reject: false });
  return { clone, check };
}

test("scripts/check installs the npm packages once for each lock file, and passes its patterns to a quick run", async (t) => {
  const { clone, check } = freshClone(t);
  const installs = () => readFileSync(join(clone, "installs"), "utf8");
  assert.equal((await check("dhcp")).stdout, "node test/runner/main.ts --quick dhcp");
  await check();
  assert.equal(installs(), "ci\n");
  writeFileSync(join(clone, "package-lock.json"), "2");
  await check();
  assert.equal(installs(), "ci\nci\n");
});

test("scripts/check begins by naming the missing programs and their packages", async (t) => {
  const { stderr } = await freshClone(t).check();
  assert.match(stderr, /^check: not installed: cc .*\n.*\ntry: sudo apt-get install gcc /);
});

test("scripts/check prints its help, and refuses other options, before it installs anything", async (t) => {
  const { clone, check } = freshClone(t);
  assert.match((await check("--help")).stdout, /^Usage: scripts\/check/);
  assert.equal((await check("--full")).exitCode, 2);
  assert.ok(!readdirSync(clone).includes("node_modules"));
});
