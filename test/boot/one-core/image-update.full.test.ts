import assert from "node:assert/strict";
import { readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileDigest } from "../../../server/nodes/image/inputs.ts";
import { createImageCatalog, manifestOf } from "../../../server/nodes/image/versions.ts";
import { type ImageVersion, referenceOf } from "../../../server/state/model/image.ts";
import { buildPackage, writeFiles } from "../../support/images/apt-repository.ts";
import { bootLab, expectSuccess } from "../../support/lab/boot-lab.ts";
import { dkmsModule } from "../../support/images/dkms-module.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const images = await privateStore("debian-13");
after(() => images.remove());

/** Returns commands that install version 1 of a package from a repository that also has version 2. */
async function installOldPackage(): Promise<string> {
  const lines = [
    "set -e; mkdir -p /srv; cd /srv",
    "echo 'deb [trusted=yes] file:/srv ./' >/etc/apt/sources.list",
  ];
  for (const version of ["1", "2"]) {
    const control = await buildPackage(join(images.files, version), { name: "tool", version, files: {} });
    const file = join(images.files, version, "tool.deb");
    const entry = `${control}Filename: ./${version}.deb\nSize: ${statSync(file).size}\nSHA256: ${await fileDigest(file)}\n`;
    lines.push(
      `echo ${readFileSync(file, "base64")} | base64 -d >${version}.deb`,
      `echo '${entry}' >>Packages`,
    );
  }
  return [...lines, "dpkg -i 1.deb"].join("\n");
}

test(
  "a canary gets the updates and the shell edits of its base, and later builds keep them",
  timeLimit(1800),
  async () => {
    const { find } = createImageCatalog(images.store);
    const { version: edited } = await images.create(
      ["shell-image", "debian-13", "--yes"],
      await installOldPackage(),
    );
    const definition = join(images.files, "work");
    writeFiles(definition, { "image.yaml": "from: debian-13\n", "customize.sh": "#!/bin/sh\nexit 1\n" });
    const build = ["build-image", "work", "--definition", definition, "--tag", "canary"];
    assert.match((await images.run([...build, "--update"])).stderr, /failed to build work/);
    assert.equal(find("debian-13:canary"), undefined);

    writeFiles(definition, { "customize.sh": "#!/bin/sh\n" });
    const { version } = await images.create([...build, "--update"]);
    assert.equal(version.source, `from ${referenceOf(find("debian-13:canary") ?? assert.fail())}`);
    assert.equal(find("debian-13")?.version, edited.version);
    assert.ok((manifestOf(version)?.packagesAtMs ?? 0) > edited.builtAtMs);
    assert.match(
      (await images.run(["diff-images", "debian-13", "work:canary"])).stdout,
      /^~ tool 1 -> 2\npackages /,
    );
    assert.equal((await images.create(build)).version.version, version.version);
  },
);

test("a package file is installed, and later builds do not need the file", timeLimit(900), async () => {
  const file = join(images.files, "local.deb");
  await buildPackage(images.files, { name: "local", files: { "usr/share/local/text": "installed" } });
  const { version } = await images.create(["build-image", "with-file", "--package", file]);
  assert.equal(readFileSync(join(version.root, "usr/share/local/text"), "utf8"), "installed");
  rmSync(file);
  assert.equal((await images.create(["build-image", "with-file"])).cached, true);
});

/** Installs the archive's oldest kernel with headers under a metapackage of its time, so that the base is as it was some months ago. */
const installOldKernel = String.raw`set -e
old=$(apt-cache pkgnames linux-headers-6 | grep -E '[0-9]-amd64$' | sort -V | head -n 1 | sed s/headers/image/)
mkdir -p /tmp/old/DEBIAN
printf '%s\n' 'Package: linux-image-amd64' 'Version: 1' 'Architecture: amd64' "Depends: $old" 'Maintainer: none' 'Description: old' >/tmp/old/DEBIAN/control
dpkg-deb --build /tmp/old /tmp/old.deb
apt-get install --yes --allow-downgrades --no-install-recommends /tmp/old.deb </dev/null`;

const cluster = `version: 1
nodes:
  n001:
    macs: ["52:54:00:16:00:01"]
    ip: 10.77.0.11
    settings:
      disks: { single: { size: 60MB, count: 1 } }
      filesystems:
        /var/lib/redis: { on: { disk: single }, type: ext4 }
`;

test(
  "a DKMS module and a service's data survive a new kernel and its rollback",
  timeLimit(7200),
  async (t) => {
    images.remove();
    const site = await privateStore("debian-13");
    const { lab, on, provision, waitForPhase } = bootLab();
    t.after(() => lab("down"));
    const must = async (...words: string[]) => expectSuccess(await provision(...words), words).stdout;
    const definition = join(site.files, "work");
    writeFiles(site.files, { "cluster.yaml": cluster });
    writeFiles(join(definition, "rootfs"), {
      ...dkmsModule("greeter"),
      "etc/modules-load.d/greeter.conf": "greeter\n",
    });
    writeFiles(definition, {
      "image.yaml": "from: debian-13\npackages: [dkms, redis-server]\n",
      "customize.sh": "#!/bin/sh\ndkms add greeter/1.0\n",
    });
    await site.create(["shell-image", "debian-13", "--yes"], installOldKernel);
    const build = ["build-image", "work", "--definition", definition];
    const { version: old } = await site.create(build);
    const words = ["--image-store", site.store, "--image", "work"];
    expectSuccess(await lab("up", join(site.files, "cluster.yaml"), ...words), words);
    const store =
      "chown redis: /var/lib/redis; chmod 700 /var/lib/redis; systemctl start redis-server; redis-cli set kept yes; redis-cli save";
    await on("n001", store);
    const rebootInto = async ({ kernelVersion }: ImageVersion): Promise<void> => {
      await must("reboot", "n001", "--batch", "100%");
      await waitForPhase("n001", 900, "up");
      const check =
        "uname -r; cat /sys/module/greeter/parameters/answer; systemctl start redis-server; redis-cli get kept";
      assert.equal(await on("n001", check), `${kernelVersion}\n42\nyes`);
    };

    // The account of this package would take the ID of Redis.
    const { version: updated } = await site.create([
      ...build,
      "--update",
      "--package",
      "munge",
      "--tag",
      "canary",
    ]);
    assert.notEqual(updated.kernelVersion, old.kernelVersion);
    const changes = await must("diff-images", "work", "work:canary");
    t.diagnostic(changes);
    assert.doesNotMatch(changes, /^(?:[UG]ID of|lost driver)|unsigned/m);
    for (const name of ["debian-13", "work"]) await must("promote-image", `${name}:canary`);
    await rebootInto(updated);
    for (const name of ["debian-13", "work"]) await must("rollback-image", name);
    await rebootInto(old);
  },
);
