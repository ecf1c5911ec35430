import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import express from "express";
import type { ImageVersion } from "../../../server/state/model/image.ts";
import { buildPackage, signedRepository, writeFiles } from "../../support/images/apt-repository.ts";
import { bootLab, expectSuccess } from "../../support/lab/boot-lab.ts";
import { dkmsModule } from "../../support/images/dkms-module.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const { lab, on, waitForPhase } = bootLab(`software-${process.pid}`);
const images = await privateStore("debian-13");
const definition = join(images.files, "vendor");

const driver = (name: string, answer?: string) => ({
  name: `${name}-dkms`,
  depends: "dkms",
  files: {
    ...dkmsModule(name, answer),
    // The command that dh_dkms puts into a package.
    "DEBIAN/postinst": `#!/bin/sh\nset -e\n/usr/lib/dkms/common.postinst ${name} 1.0 /usr/share/${name}-dkms '' "$2"\n`,
  },
});

const tool = (name: string) => ({ name, files: { [`usr/bin/${name}`]: `#!/bin/sh\necho ${name}\n` } });

writeFiles(definition, {
  "vendor.asc": await signedRepository(join(images.files, "served"), driver("greeter"), "armored"),
  "local.gpg": await signedRepository(join(definition, "repo"), tool("from-directory"), "binary"),
  "rootfs/etc/modules-load.d/greeter.conf": "greeter\n",
  "setup.sh": '#!/bin/sh\nfrom-file >/etc/script-ran\necho "$KERNEL_VERSION" >>/etc/script-ran\n',
});
await buildPackage(definition, tool("from-file"));
const server = express()
  .use(express.static(join(images.files, "served")))
  .listen(0, "127.0.0.1");
await once(server, "listening");

after(async () => {
  server.close();
  await lab("down");
  images.remove();
});

function define(vendorKey: string): string[] {
  writeFiles(definition, {
    "image.yaml": `from: debian-13
packages: [greeter-dkms, from-directory, ./from-file.deb]
repositories:
  - { url: "http://127.0.0.1:${(server.address() as AddressInfo).port}", key: ${vendorKey} }
  - { url: ./repo, key: local.gpg }
script: setup.sh
kernelArguments: [greeter.answer=43]
dracut: { drivers: [greeter] }
`,
  });
  return ["build-image", "vendor", "--definition", definition];
}

const has = ({ root }: ImageVersion, file: string): boolean => existsSync(join(root, file));

test("a repository that is signed by another key is refused", timeLimit(600), async () => {
  const { exitCode, stderr } = await images.run(define("local.gpg"));
  assert.equal(exitCode, 1, stderr);
  assert.match(stderr, /check the repository's key/);
  assert.deepEqual(readdirSync(join(images.store, "vendor")), ["build.log"]);
});

for (const [when, headers] of [
  ["the build installs the headers", ""],
  ["a package's own script runs DKMS", "linux-headers-generic"],
]) {
  test(`a DKMS module that does not compile is named if ${when}`, timeLimit(1800), async () => {
    const broken = join(images.files, "broken");
    await buildPackage(broken, driver("broken", "no_such_symbol"));
    writeFiles(broken, { "image.yaml": `from: debian-13\npackages: [./broken-dkms.deb, ${headers}]\n` });
    const { exitCode, stderr } = await images.run(["build-image", "broken", "--definition", broken]);
    const log = join(images.store, "broken/dkms-broken-1.0.log");
    assert.equal(exitCode, 1, stderr);
    assert.match(stderr, /DKMS failed to build broken\/1\.0 for the kernel \d.*:\n.*error: .no_such_symbol/);
    assert.ok(stderr.includes(log), stderr);
    assert.match(readFileSync(log, "utf8"), /no_such_symbol/);
  });
}

test("a node loads a DKMS module from a signed repository", timeLimit(2400), async () => {
  const { version } = await images.create(define("vendor.asc"));
  for (const file of ["var/lib/dkms/mok.key", "var/lib/apt/lists"]) assert.ok(!has(version, file), file);
  assert.deepEqual(readdirSync(join(version.root, "etc/apt/sources.list.d")), [
    "provision-image-vendor-1.sources",
  ]);
  assert.ok(
    !readFileSync(version.initrd).equals(readFileSync(join(images.store, "debian-13/current/initrd.img"))),
  );

  expectSuccess(await lab("up", "--nodes", "1", "--image-store", images.store, "--image", "vendor"), [
    "lab up",
  ]);
  await waitForPhase("n001", 400, "up");
  assert.equal(
    await on(
      "n001",
      "cat /sys/module/greeter/parameters/answer /etc/script-ran; from-directory; systemctl --failed --no-legend",
    ),
    `43\nfrom-file\n${version.kernelVersion}\nfrom-directory`,
  );
  assert.equal(await on("n001", "uname -r"), version.kernelVersion);
  await lab("down");
});

test(
  "--package extends the base without a new initrd, and shell-image installs packages",
  timeLimit(1800),
  async () => {
    const { version } = await images.create(["build-image", "small", "--package", "hello"]);
    assert.ok(has(version, "usr/bin/hello"));
    assert.ok(
      readFileSync(version.initrd).equals(readFileSync(join(images.store, "debian-13/current/initrd.img"))),
    );

    const edited = await images.create(
      ["shell-image", "small", "--yes"],
      "apt-get install -y munge\necho later >/etc/after-apt\necho 'install_items+=\" /etc/after-apt \"' >/etc/dracut.conf.d/site.conf\n",
    );
    assert.ok(!readFileSync(edited.version.initrd).equals(readFileSync(version.initrd)));
    for (const file of ["usr/bin/hello", "usr/sbin/munged", "var/log/munge", "etc/after-apt"])
      assert.ok(has(edited.version, file), file);
    for (const file of ["etc/munge/munge.key", "var/lib/apt/lists"])
      assert.ok(!has(edited.version, file), file);

    const held = await images.run(["build-image", "small"]);
    assert.match(
      held.stderr,
      /lacks the changes that shell-image made .*\/etc\/after-apt.* no tag has moved/,
    );
    const rebuilt = await images.create(["build-image", "small", "--tag", "canary"]);
    assert.deepEqual([rebuilt.cached, rebuilt.version.version], [true, version.version]);
  },
);
