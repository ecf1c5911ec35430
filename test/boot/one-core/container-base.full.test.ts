import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import express from "express";
import { selectImage } from "../../../server/nodes/image/saved-images.ts";
import { manifestOf } from "../../../server/nodes/image/versions.ts";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { bootLab, expectSuccess } from "../../support/lab/boot-lab.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const taggedDigest = (directory: string, name: string): string =>
  selectImage({ format: "oci", directory }, { origin: directory, name }).id;

// The container image stands in for Ubuntu's. It is a minimal Debian 12 with apt and deb822 sources, and without a kernel or systemd.

const { lab, on, waitForPhase } = bootLab(`container-${process.pid}`);
const images = await privateStore("debian-13");
const layout = join(images.files, "layout");
const definition = join(images.files, "site");
const slow = timeLimit(2400);
let requests = 0;

/** Serves the layout with the pull endpoints of the OCI distribution specification. */
const registry = express()
  .use((_request, _response, next) => {
    requests += 1;
    next();
  })
  .get("/v2/", (_request, response) => response.json({}))
  .get("/v2/base/:kind/:reference", ({ params: { kind, reference } }, response) => {
    const digest = reference === "12" ? taggedDigest(layout, "12") : reference;
    const file = join(layout, "blobs", ...digest.split(":"));
    if (!existsSync(file)) return void response.status(404).json({ errors: [{ code: "MANIFEST_UNKNOWN" }] });
    const type =
      kind === "manifests" ? "application/vnd.oci.image.manifest.v1+json" : "application/octet-stream";
    response.type(type).send(readFileSync(file));
  })
  .listen(0, "127.0.0.1");
await once(registry, "listening");
const host = `127.0.0.1:${(registry.address() as AddressInfo).port}`;

before(async () => {
  writeFiles(images.files, {
    ".config/containers/registries.conf": `[[registry]]\nlocation = "${host}"\ninsecure = true\n`,
    "debian.sources": "Types: deb\nURIs: http://deb.debian.org/debian\nSuites: bookworm\nComponents: main\n",
  });
  // The test's registry has no certificate, and skopeo 1.9 reads such an exception only from the home directory or /etc.
  process.env["HOME"] = images.files;
  const archive = join(images.files, "base.tar");
  await execa("mmdebstrap", [
    "--variant=apt",
    `--customize-hook=upload ${join(images.files, "debian.sources")} /etc/apt/sources.list.d/debian.sources`,
    '--customize-hook=rm "$1/etc/apt/sources.list"',
    "bookworm",
    archive,
  ]);
  await execa("umoci", ["init", "--layout", layout]);
  await execa("umoci", ["new", "--image", `${layout}:12`]);
  await execa("umoci", ["raw", "add-layer", "--image", `${layout}:12`, archive]);
}, slow);

after(async () => {
  registry.close();
  await lab("down");
  images.remove();
});

test("a tag that the registry lacks is reported", slow, async () => {
  const { exitCode, stderr } = await images.run([
    "build-image",
    "absent",
    "--from",
    `docker://${host}/base:11`,
  ]);
  assert.equal(exitCode, 1);
  assert.match(stderr, /cannot read docker:\S+\/base:11:\n.*manifest unknown/i);
});

test("a container image without a kernel and systemd is refused, and leaves no version", slow, async () => {
  for (const from of [`oci:${layout}:12`, `docker://${host}/base:moved@${taggedDigest(layout, "12")}`]) {
    const { exitCode, stderr } = await images.run(["build-image", "bare", "--from", from]);
    assert.equal(exitCode, 2, stderr);
    for (const missing of [/kernel/, /systemd/]) assert.match(stderr, missing);
    assert.deepEqual(readdirSync(join(images.store, "bare")), ["build.log"]);
  }
});

test("a definition turns a container image into one that boots, and is built once", slow, async () => {
  writeFiles(definition, {
    "image.yaml": `from: docker://${host}/base:12
components: [non-free-firmware]
packages: [systemd, systemd-sysv, udev, dbus, kmod, openssh-server, firmware-realtek]
packagesByArchitecture: { amd64: [linux-image-amd64], arm64: [linux-image-arm64] }
kernelArguments: [site.flag=1]
`,
    "rootfs/etc/site": "from the files\n",
    "customize.sh":
      '#!/bin/sh -e\ntest -x /usr/local/bin/node\napt-get install --yes hello\necho "$KERNEL_VERSION" >>/etc/site\n',
  });
  const build = ["build-image", "site", "--definition", definition];
  const { version } = await images.create(build);
  assert.equal(version.source, `from docker://${host}/base:12@${taggedDigest(layout, "12")}`);
  assert.ok(manifestOf(version)?.packages["hello"]);

  requests = 0;
  assert.equal((await images.create(build)).cached, true);
  assert.equal((await images.create([...build, "--dry-run"])).cached, true);
  assert.equal((await images.create([...build, "--dry-run", "--force"])).cached, false);
  assert.equal(requests, 0);

  expectSuccess(await lab("up", "--nodes", "1", "--image-store", images.store, "--image", "site"), [
    "lab up",
  ]);
  await waitForPhase("n001", 400, "up");
  assert.equal(
    await on(
      "n001",
      "cat /etc/site; uname -r; grep -o site.flag=1 /proc/cmdline; systemctl --failed --no-legend",
    ),
    `from the files\n${version.kernelVersion}\n${version.kernelVersion}\nsite.flag=1`,
  );
});
