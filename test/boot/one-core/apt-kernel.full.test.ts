import assert from "node:assert/strict";
import { mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { readDerivedDefinition } from "../../../server/nodes/image/edit/derived-definition.ts";
import { editTree } from "../../../server/nodes/image/edit/edit-tree.ts";
import { Tree } from "../../../server/nodes/image/foreign-tree.ts";
import { fileDigest } from "../../../server/nodes/image/inputs.ts";
import { createImageCatalog } from "../../../server/nodes/image/versions.ts";
import { copyRoot } from "../../../server/nodes/image/workspace.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { buildPackage, type TestPackage, writeFiles } from "../../support/images/apt-repository.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const images = await privateStore("debian-13");
after(() => images.remove());

/** Returns empty packages that depend on each other as those of Ubuntu's kernel do. */
function kernel(version: string): TestPackage[] {
  const module = (name: string) => ({ [`usr/lib/modules/${version}/kernel/${name}.ko`]: "" });
  return [
    { name: `linux-modules-${version}`, files: module("nfs") },
    { name: `linux-modules-extra-${version}`, depends: `linux-modules-${version}`, files: module("ice") },
    {
      name: `linux-image-${version}`,
      depends: `linux-modules-${version}`,
      files: { [`boot/vmlinuz-${version}`]: "" },
    },
    { name: `linux-image-${version}-unsigned`, files: {} },
    {
      name: `linux-headers-${version}`,
      depends: `linux-image-${version} | linux-image-${version}-unsigned`,
      files: {},
    },
  ];
}

const metapackage = (version: string, kernelVersion: string): TestPackage => ({
  name: "linux-image-generic",
  version,
  depends: `linux-image-${kernelVersion}, linux-modules-extra-${kernelVersion}`,
  files: {},
});

test(
  "a new Ubuntu kernel gets the extra modules of the old one, and no third kernel",
  timeLimit(600),
  async () => {
    const [workspace, definition] = [join(images.files, "workspace"), join(images.files, "site")];
    const tree = new Tree(join(workspace, "rootfs"));
    const { store } = images;
    const signal = new AbortController().signal;
    const options = { store, environment: process.env, signal, onProgress: () => undefined, log: silentLog };
    for (const directory of [workspace, join(store, "site")]) mkdirSync(directory, { recursive: true });
    await copyRoot(createImageCatalog(store).find("debian-13") ?? assert.fail(), tree.root, signal);
    for (const place of ["/usr/lib/modules", "/etc/apt/sources.list.d"]) tree.remove(place);
    tree.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv ./\n");

    const packages = [
      ...["6.8.0-1", "6.8.0-2", "6.11.0-1"].flatMap(kernel),
      metapackage("1", "6.8.0-1"),
      metapackage("2", "6.8.0-2"),
    ];
    const entries: string[] = [];
    for (const [index, each] of packages.entries()) {
      const control = await buildPackage(join(tree.root, `srv/${index}`), each);
      const name = `${index}/${each.name}.deb`;
      const file = join(tree.root, "srv", name);
      entries.push(
        `${control}Filename: ./${name}\nSize: ${statSync(file).size}\nSHA256: ${await fileDigest(file)}\n`,
      );
    }
    tree.write("/srv/Packages", entries.join("\n"));

    const install = async (name: string, upgrades = false): Promise<void> => {
      writeFiles(definition, { "image.yaml": `from: debian-13\npackages: [${name}]\n` });
      const edit = {
        name: "site",
        baseName: "site",
        definition: readDerivedDefinition(definition, "site", hostArchitecture),
      };
      await editTree(workspace, { ...edit, mode: "install", upgrades }, options);
    };
    await install("linux-image-generic=1, linux-headers-6.8.0-1");
    await install("", true);
    assert.doesNotMatch(tree.text("/var/lib/dpkg/status"), /^Package: linux-.*6\.8\.0-1/m);
    assert.deepEqual(tree.list("/usr/lib/modules"), ["6.8.0-2"], "an upgrade follows the metapackage");
    await install("linux-image-generic=1");
    await install("linux-image-6.11.0-1");
    assert.deepEqual(
      tree.filesBelow("/usr/lib/modules").filter((file) => file.endsWith(".ko")),
      ["ice", "nfs"].map((name) => `/usr/lib/modules/6.11.0-1/kernel/${name}.ko`),
    );
  },
);
