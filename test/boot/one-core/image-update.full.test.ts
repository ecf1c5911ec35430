import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileDigest } from "../../../server/nodes/image/inputs.ts";
import { createImageCatalog, manifestOf } from "../../../server/nodes/image/versions.ts";
import { referenceOf } from "../../../server/state/model/image.ts";
import { buildPackage, writeFiles } from "../../support/apt-repository.ts";
import { privateStore } from "../../support/private-store.ts";
import { timeLimit } from "../../support/time-limit.ts";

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
