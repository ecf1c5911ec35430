import assert from "node:assert/strict";
import { mkdirSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { buildNodeImageDeb } from "../../../packaging/debian-package.ts";
import { writeNodeImageTree } from "../../../packaging/node-image-tree.ts";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { buildPackages, publicDirectory } from "../../support/installation/installed.ts";
import { createRack, type Rack } from "../../support/network/netns.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { bootNode, nodeIsUp, startTree, type TreeMachine } from "../../support/installation/tree-machine.ts";

/** The life of provision-node-image on a minimal Debian 13 without a network or systemd. Each test continues from the one before. */
const directory = publicDirectory();
const root = join(directory, "debian");
const packages = join(directory, "packages");
const packaged = realpathSync(join(imageStore, "debian-13/current"));
const version = basename(packaged);
const limit = timeLimit(1680);
let rack: Rack;
let head: TreeMachine;

const job = (script: string): string =>
  `setpriv --reuid=alice --regid=alice --init-groups mexec -n n001 sh -c '${script}'`;
const bootOfNode = job("cat /proc/sys/kernel/random/boot_id; sha256sum /usr/bin/lspci");
const currentVersion = "readlink /var/lib/provision/images/debian-13/current";

before(async () => {
  const [, deb = ""] = await buildPackages(packages, "--version", "1.0", "--node-image", imageStore);
  // The last alternatives are the node image package, which the test installs, and the NFS server that needs no kernel module.
  const dependencies = (await execa("dpkg-deb", ["--field", deb, "Depends"])).stdout
    .split(",")
    .map((relation) => relation.replaceAll(/.*\||\(.*\)/g, "").trim())
    .filter((name) => name !== "provision-node-image");
  await execa("unshare", [
    ..."--mount --pid --fork --kill-child --mount-proc mmdebstrap --quiet --mode=root --variant=apt".split(
      " ",
    ),
    "--dpkgopt=force-unsafe-io",
    `--include=${dependencies.join()}`,
    '--customize-hook=echo "alice:x:1000:1000::/:/bin/sh" >>"$1/etc/passwd"; echo alice:x:1000: >>"$1/etc/group"',
    "trixie",
    root,
  ]);
  // systemd would create this link, which NFS-Ganesha needs.
  symlinkSync("../proc/self/mounts", join(root, "etc/mtab"));
  rack = await createRack({ clients: [] });
  head = startTree(rack, root, {
    argv: ["bash", "-c", "while :; do sleep 1000; done"],
    env: ["PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive"],
    mounts: `mount --bind "$root" "$root"; mount --bind ${packages} "$root/mnt"`,
  });
  await head.waitFor("true");
}, limit);

after(async () => {
  await rack?.dispose();
  rmSync(directory, { recursive: true, force: true });
});

test("five commands lead from the two package files to a job on a node", limit, async () => {
  const absent =
    "ip route show default; ls -d /usr/bin/mmdebstrap /usr/bin/mksquashfs /usr/bin/cc /usr/lib/ipxe || true";
  assert.equal(await head.run(absent), "");
  await head.run("apt-get install --yes /mnt/provision*_1.0_*.deb");
  const init = await head.run("provision init --interface br0 --pool 10.77.0.200-10.77.0.250");
  assert.match(init, new RegExp(`^imported debian-13@${version} .* and tagged it current$`, "m"));
  assert.doesNotMatch(init, /build-image/);
  await head.run("provision serve >/run/head.log 2>&1 &");
  await head.waitFor("test -S /run/provision/agent.sock || ! cat /run/head.log");
  // This runs provision add-node.
  await bootNode(rack, head, directory);
  assert.equal(await head.waitFor(job("uname -n")), "n001");
  assert.equal(await head.run(absent), "");
  const report = await head.run("provision doctor");
  assert.match(report, /^ok +loader BIOS +\/var\/lib\/provision\/images\/debian-13\//m);
  assert.match(report, /^ok +ntp .* from the image debian-13@/m);
});

test("without imageIpxe, the loaders are those of the package", limit, async () => {
  assert.match(
    await head.run(`sed '/^imageIpxe:/d' /etc/provision/provision.yaml >/tmp/provision.yaml
      provision doctor --config /tmp/provision.yaml || true`),
    /^ok +loader BIOS +\/usr\/lib\/provision-node-image\//m,
  );
});

test("the package lists the sources and licences of the image and the loaders", limit, async () => {
  const docs = "/usr/share/doc/provision-node-image";
  const rows = (await head.run(`cat ${docs}/sources.tsv`)).split("\n").map((line) => line.split("\t"));
  const manifest = JSON.parse(readFileSync(join(packaged, "manifest.json"), "utf8")) as { packages: object };
  const inImage = rows.filter(([part]) => part === "image").map(([, name, number]) => [name, number]);
  assert.deepEqual(Object.fromEntries(inImage), manifest.packages);
  assert.match(
    rows.find(([, name]) => name === "ipxe")?.join(" ") ?? "",
    /^loaders ipxe \S+ ipxe=\S+ .*GPL-2/,
  );
  const titles = await head.run(
    `zcat ${docs}/licenses.gz | grep -E '^(ipxe|bash|Node.js) \\S+ \\((loaders|image)\\)$'`,
  );
  assert.equal(titles.split("\n").length, 3);
});

test("a newer package adds its version, and moves no tag", limit, async () => {
  const [store, newer] = [join(directory, "newer"), "20990101-aaaaaaaa"];
  mkdirSync(join(store, "debian-13"), { recursive: true });
  await execa("cp", ["-a", "--reflink=auto", packaged, join(store, "debian-13", newer)]);
  const manifest = join(store, "debian-13", newer, "manifest.json");
  const fields = JSON.parse(readFileSync(manifest, "utf8")) as object;
  writeFileSync(manifest, JSON.stringify({ ...fields, version: newer, builtAtMs: Date.UTC(2099, 0) }));
  symlinkSync(newer, join(store, "debian-13/current"));
  const tree = join(directory, "tree");
  await writeNodeImageTree(tree, { store });
  await buildNodeImageDeb(
    tree,
    { version: "1.1", maintainer: "Test <test@example.org>", date: new Date() },
    packages,
  );

  const output = await head.run("apt-get install --yes /mnt/provision-node-image_1.1_*.deb 2>&1");
  assert.match(
    output,
    new RegExp(`stays at ${version}; to move it: provision promote-image debian-13@${newer}`),
  );
  assert.equal(await head.run(currentVersion), version);
  assert.match(await head.run("provision list-images"), new RegExp(newer));
});

test("removing the package keeps the image, and the node keeps running", limit, async () => {
  const boot = await head.waitFor(job("cat /proc/sys/kernel/random/boot_id"));
  // Without iPXE from Debian, the head needs the package for its loaders.
  await assert.rejects(
    head.run("dpkg --remove provision-node-image"),
    /provision depends on ipxe \| provision-node-image/,
  );
  await head.run(
    "dpkg --purge --force-depends provision-node-image; test ! -e /usr/lib/provision-node-image",
  );
  assert.equal(await head.run(currentVersion), version);
  // The node has not read this program yet.
  const sum = (await execa("sha256sum", [join(packaged, "rootfs/usr/bin/lspci")])).stdout.split(" ")[0];
  assert.equal(await head.waitFor(bootOfNode), `${boot}\n${sum}  /usr/bin/lspci`);
  await head.waitFor(nodeIsUp);
});
