import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { ImageVersion } from "../../../server/state/model/image.ts";
import { command, expectSuccess, imageStore, type CommandResult } from "../../support/lab/boot-lab.ts";
import { removeOldStores } from "../../support/images/broken-images.ts";
import { foreignTree } from "../../support/images/foreign-trees.ts";
import { splitInitrd } from "../../support/images/initrd.ts";
import { scaled, timeLimit } from "../../support/general/time-limit.ts";

/** The image that was built here, as somebody else's: by way of an OCI layout that umoci has made. */
const place = join(dirname(imageStore), `images-of-test-${process.pid}`);
const store = join(place, "store");
const layout = join(place, "layout");
const built = join(imageStore, "debian-13/current");

before(() => {
  removeOldStores();
  mkdirSync(store, { recursive: true });
});
after(() => rmSync(place, { recursive: true, force: true }));

async function provision(words: readonly string[], input?: string): Promise<CommandResult> {
  const { stdout, stderr, exitCode } = await execa(command, [...words, "--image-store", store], {
    reject: false,
    timeout: scaled(600_000),
    ...(input === undefined ? { stdin: "ignore" } : { input }),
  });
  return { stdout, stderr, exitCode };
}

const versionOf = ({ stdout }: CommandResult): ImageVersion =>
  (JSON.parse(stdout) as { version: ImageVersion }).version;

async function readInitrd(file: string): Promise<{ microcode: Buffer; files: Set<string> }> {
  const { early, drivers } = splitInitrd(dirname(file));
  const { stdout } = await execa("sh", ["-c", "zstd -dcq | cpio --list --quiet"], { input: drivers });
  return { microcode: early, files: new Set(stdout.split("\n")) };
}

/** Everything that is in the store, half-made versions included. */
const inStore = (): string[] => readdirSync(store, { recursive: false }).map(String).sort();

test(
  "an OCI image of a node's root becomes the image that it was made of, with all NIC drivers in its initrd",
  timeLimit(600),
  async () => {
    const machineFiles = ["/etc/hostid", "/etc/krb5.keytab", "/etc/systemd/network/10-eth0.network"];
    const content = join(place, "content");
    writeFileSync(content, "of one machine\n");
    for (const words of [
      ["init", "--layout", layout],
      ["new", "--image", `${layout}:v1`],
      ["insert", "--image", `${layout}:v1`, join(built, "rootfs"), "/"],
      ...machineFiles.map((file) => ["insert", "--image", `${layout}:v1`, content, file]),
    ])
      await execa("umoci", words);
    const imported = await provision(["import-image", "theirs", `oci:${layout}:v1`, "--json"]);
    const version = versionOf(expectSuccess(imported, ["import-image"]));
    assert.deepEqual([version.current, version.source], [true, `oci:${layout}:v1`]);
    for (const file of machineFiles) assert.ok(JSON.parse(imported.stdout).notes.join().includes(file), file);
    const [ours, theirs] = [await readInitrd(join(built, "initrd.img")), await readInitrd(version.initrd)];
    assert.ok(theirs.microcode.equals(ours.microcode));
    assert.deepEqual(theirs.files, ours.files);
    assert.ok(readFileSync(version.kernel).equals(readFileSync(join(built, "vmlinuz"))));
    const difference = await execa(
      "diff",
      [
        "-rq",
        "--no-dereference",
        "--exclude=dev",
        "--exclude=initrd.img",
        version.root,
        join(built, "rootfs"),
      ],
      {
        reject: false,
      },
    );
    assert.equal(difference.stdout, "");
    assert.deepEqual(inStore(), ["theirs"]);
  },
);

test(
  "a shell in an image sees nothing of the head, and becomes a version only when it ends well",
  timeLimit(600),
  async () => {
    const secret = join(place, "secret");
    writeFileSync(secret, "of the head");
    const failed = await provision(["shell-image", "theirs", "--yes"], "touch /gone; exit 3\n");
    assert.equal(failed.exitCode, 1);
    assert.match(failed.stderr, /exited with status 3; changes discarded/);
    const script = `test ! -e ${secret} && ! mknod /disk b 8 0 2>/dev/null && ! mount -t proc proc /mnt 2>/dev/null &&
    rm -rf /var/tmp && ln -s ${place} /var/tmp && ls /proc/1 >/dev/null && echo made by hand >/etc/mine\n`;
    const made = await provision(["shell-image", "theirs", "--yes", "--tag", "canary", "--json"], script);
    const version = versionOf(expectSuccess(made, ["shell-image"]));
    assert.deepEqual(version.tags, ["canary"]);
    assert.equal(readFileSync(join(version.root, "etc/mine"), "utf8"), "made by hand\n");
    assert.equal(readdirSync(version.root).includes("gone"), false);
    assert.equal(
      readFileSync(secret, "utf8"),
      "of the head",
      "what cleans /var/tmp has not followed the link",
    );
    assert.deepEqual(inStore(), ["theirs"]);
    assert.equal(readdirSync(join(store, "theirs")).filter((name) => /^\d/.test(name)).length, 2);
  },
);

test("a tree that is no node's is refused with all that it lacks, and leaves nothing", async () => {
  const tree = join(place, "tree");
  mkdirSync(join(tree, "usr/bin"), { recursive: true });
  symlinkSync("/etc", join(tree, "etc"));
  const refused = await provision(["import-image", "poor", tree]);
  assert.equal(refused.exitCode, 2);
  for (const lack of [/no kernel/, /systemd is not installed/, /device manager/, /musl/])
    assert.match(refused.stderr, lack);
  const absent = await provision(["import-image", "poor", "/nowhere.tar"]);
  assert.equal(absent.exitCode, 1);
  assert.equal(
    inStore().some((name) => name.startsWith(".")),
    false,
  );
});

test(
  "an archive of docker save is imported into an empty store, which first gets debian-13",
  timeLimit(1800),
  async () => {
    const [empty, archive, source] = [join(place, "empty"), join(place, "saved.tar"), join(place, "source")];
    await execa("umoci", ["init", "--layout", source]);
    await execa("umoci", ["new", "--image", `${source}:v1`]);
    await execa("umoci", ["insert", "--image", `${source}:v1`, await foreignTree("networkmanager"), "/"]);
    await execa("skopeo", ["copy", "--quiet", `oci:${source}:v1`, `docker-archive:${archive}:site:1`]);
    const { stdout } = await execa(command, [
      "import-image",
      "site",
      archive,
      "--image-store",
      empty,
      "--json",
    ]);
    assert.equal(JSON.parse(stdout).version.system.networkRenderer, "networkmanager");
    assert.deepEqual(readdirSync(empty), ["debian-13", "site"]);
    assert.ok(
      splitInitrd(join(empty, "site/current")).common.equals(
        splitInitrd(join(empty, "debian-13/current")).common,
      ),
    );
  },
);
