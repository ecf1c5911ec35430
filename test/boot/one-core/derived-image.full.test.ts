import assert from "node:assert/strict";
import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { expectSuccess } from "../../support/lab/boot-lab.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const images = await privateStore("busybox");
after(() => images.remove());

const definition = join(images.files, "it's mine");
const build = ["build-image", "mine", "--definition", definition];

test("a definition adds files, a script and kernel arguments to its base", timeLimit(600), async () => {
  writeFiles(definition, {
    "image.yaml": "from: busybox\nkernelArguments: [quiet]\n",
    "rootfs/etc/site/a file": "text\n",
    "rootfs/etc/os-release": "NAME=mine\n",
    "rootfs/bin/tool": "#!/bin/sh\necho tool\n",
    "rootfs/root/.profile": "",
    "customize.sh": `set -e\ntest ! -e "${images.files}"\ngrep -q " /proc/sys proc ro," /proc/mounts\ntool >/etc/ran\ncat notes >>/etc/ran\n`,
    notes: "from the definition\n",
  });
  chmodSync(join(definition, "rootfs/etc/site/a file"), 0o600);
  symlinkSync("a file", join(definition, "rootfs/etc/site/link"));
  const { version, cached } = await images.create(build);
  const place = (file: string): string => join(version.root, file);
  assert.equal(cached, false);
  assert.match(version.source ?? "", /^from busybox@\d{8}-/);
  assert.deepEqual(version.kernelArguments, ["rd.live.overlay.overlayfs=1", "quiet"]);
  assert.equal(readFileSync(place("etc/ran"), "utf8"), "tool\nfrom the definition\n");
  assert.equal(readlinkSync(place("etc/site/link")), "a file");
  assert.equal(readlinkSync(place("bin")), "usr/bin");
  assert.deepEqual(
    ["etc/site/a file", "usr/bin/tool", "root", ".."].map((file) => statSync(place(file)).mode & 0o777),
    [0o600, 0o755, 0o700, 0o700],
  );
  assert.deepEqual(
    readdirSync(place("etc")).filter((name) => ["hosts", "resolv.conf"].includes(name)),
    [],
  );
  assert.equal(readFileSync(place("etc/os-release"), "utf8"), "NAME=mine\n");
  assert.doesNotMatch(
    readFileSync(join(images.store, "busybox/current/rootfs/etc/os-release"), "utf8"),
    /mine/,
  );
  assert.equal((await images.create(build)).cached, true);
});

test("a failing script is reported with its output, and changes nothing", timeLimit(600), async () => {
  const before = readdirSync(join(images.store, "mine"));
  writeFiles(definition, { "customize.sh": "#!/bin/sh\necho no licence server\nexit 7\n" });
  const { exitCode, stderr } = await images.run(build);
  assert.equal(exitCode, 1);
  assert.match(stderr, /no licence server\n.*customize\.sh exited with status 7/);
  assert.deepEqual(readdirSync(join(images.store, "mine")), before);
  assert.deepEqual(readdirSync(images.store), ["busybox", "mine"]);
});

test("packages are refused for a base without apt-get", async () => {
  const { exitCode, stderr } = await images.run([
    "build-image",
    "other",
    "--from",
    "busybox",
    "--package",
    "gcc",
  ]);
  assert.equal(exitCode, 2);
  assert.match(stderr, /has no apt-get/);
  assert.ok(!existsSync(join(images.store, "other")));
});

test("a shell in the BusyBox image keeps its changes, except for keys", timeLimit(600), async () => {
  const script = "echo '# mine' >>/etc/inittab; mkdir /etc/munge; echo secret >/etc/munge/munge.key\n";
  const { stderr } = expectSuccess(await images.run(["shell-image", "busybox", "--yes"], script), ["shell"]);
  const root = join(images.store, "busybox/current/rootfs");
  assert.match(readFileSync(join(root, "etc/inittab"), "utf8"), /^# mine$/m);
  assert.match(stderr, /note: removed keys .*: \/etc\/munge\/munge\.key$/m);
  assert.deepEqual(readdirSync(join(root, "etc/munge")), []);
});
