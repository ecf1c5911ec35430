import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { runInside } from "../../server/nodes/image/inside.ts";
import { architectureNames, hostArchitecture } from "../../server/state/model/image-architecture.ts";
import { provisionCommand } from "../../server/paths.ts";
import { crossCompiler } from "../../server/state/host/cross-compiler.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const other = hostArchitecture === "amd64" ? "arm64" : "amd64";

/** It starts itself once more, because the handler must outlive the sandbox's unmounting of everything. */
const probe = `#include <fcntl.h>
#include <stdio.h>
#include <sys/utsname.h>
#include <unistd.h>
int main(int count, char **words) {
  struct utsname name;
  if (count == 1) return execl(words[0], words[0], "again", NULL);
  if (fchown(creat("/owned", 0600), 70000, 70001) != 0 || uname(&name) != 0) return 1;
  return puts(name.machine) < 0;
}`;

test("the sandbox runs programs of the other architecture, and leaves this machine's handlers alone", async (t) => {
  const [root, shared] = [temporaryDirectory(t), temporaryDirectory(t)];
  mkdirSync(join(root, "usr/bin"), { recursive: true });
  await execa(crossCompiler(other), ["-static", "-xc", "-", "-o", join(root, "usr/bin/env")], {
    input: probe,
  });
  const runsOutside = async (): Promise<boolean> =>
    !(await execa("arch-test", [other], { reject: false })).failed;
  const before = await runsOutside();
  const run = {
    root,
    shared,
    command: ["/usr/bin/env"],
    network: false,
    environment: {},
    path: process.env["PATH"],
  };
  for (const terminal of [false, true]) {
    const { all } = await runInside({ ...run, terminal }, { all: true, stdin: "ignore" });
    assert.equal(all.trim(), architectureNames[other].machine);
  }
  const { uid, gid } = statSync(join(root, "owned"));
  assert.deepEqual([uid, gid], [70_000, 70_001]);
  assert.equal(await runsOutside(), before);
});

test("build-image names every missing package before it does anything", async (t) => {
  const directory = temporaryDirectory(t);
  const [bin, store] = [join(directory, "bin"), join(directory, "store")];
  mkdirSync(bin);
  for (const name of readdirSync("/usr/bin").filter((each) => !/^arch-test$|-linux-gnu-gcc/.test(each)))
    symlinkSync(join("/usr/bin", name), join(bin, name));
  const build = (...flags: string[]) =>
    execa(
      "unshare",
      [
        "--mount",
        "--net",
        "sh",
        "-c",
        'mount -t tmpfs none /usr/lib/binfmt.d && mount -t tmpfs none /var/cache && "$@" && ls /var/cache',
        "sh",
        provisionCommand,
        "build-image",
        "debian-13",
        "--architecture",
        other,
        "--image-store",
        store,
        ...flags,
      ],
      { reject: false, env: { PATH: bin } },
    );
  assert.equal((await build("--dry-run")).stdout, "would build: debian-13");
  const { stderr, exitCode } = await build();
  assert.equal(exitCode, 1);
  const listed = readFileSync(join(import.meta.dirname, "../../packaging/requirements.txt"), "utf8")
    .split("\n")
    .map((line) => line.split(/ +/))
    .flatMap(([name, kind]) => (kind === other && name !== "#" ? [name] : []));
  assert.equal(listed.length, 4);
  assert.ok(stderr.includes(`apt-get install ${listed.join(" ")}`), stderr);
  assert.equal(existsSync(store), false);
});
