import {
  chmodSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import {
  hostArchitecture as architecture,
  imageArchitectures,
} from "../server/state/model/image-architecture.ts";
import { nodeImagePackage } from "../server/state/model/arch.ts";
import { installationRoot } from "../server/paths.ts";
import { readRequirements, type Requirement } from "../server/state/host/requirements.ts";
import { serverPrograms } from "../server/state/host/server-programs.ts";
import { type Release, writeDebianTree } from "./debian-tree.ts";
import {
  nodeImageDescription,
  nodeImageInstallScript,
  nodeImageSummary,
  writeNodeImageTree,
} from "./node-image-tree.ts";

const controlDirectory = join(installationRoot, "packaging/debian");

/** `write` fills the tree. `control` is the control file with ${FIELD} for generated values, and `scripts` has the maintainer scripts. */
type DebianPackage = {
  name: string;
  write: (tree: string) => Promise<unknown>;
  control: string;
  scripts: Readonly<Record<string, string>>;
  compression: readonly string[];
};

/** Builds the package for this machine's architecture in `directory`, and returns its path. `fast` trades size for time. */
export function buildDebianPackage(release: Release, directory: string, fast: boolean): Promise<string> {
  const read = (name: string): string => readFileSync(join(controlDirectory, name), "utf8");
  return build(release, directory, {
    name: "provision",
    write: (tree) => writeDebianTree(tree, release),
    control: read("control"),
    scripts: Object.fromEntries(["postinst", "prerm", "postrm"].map((name) => [name, read(name)])),
    compression: fast ? ["-Zgzip", "-z1"] : ["-Zxz"],
  });
}

/** Builds the node image package from the current version of debian-13 in `store`, and returns its path. */
export function buildNodeImageDeb(release: Release, directory: string, store: string): Promise<string> {
  const control = [
    `Package: ${nodeImagePackage.name}`,
    ...["Version", "Architecture", "Maintainer", "Installed-Size"].map((field) => `${field}: \${${field}}`),
    // provision depends on this package or on ipxe, so a dependency on provision would be a cycle.
    "Enhances: provision",
    "Section: admin",
    "Priority: optional",
    `Description: ${nodeImageSummary}`,
    ...nodeImageDescription.map((line) => ` ${line}`),
  ];
  const postinst = `#!/bin/sh\nset -e\n[ "$1" = configure ] && [ -z "$DPKG_ROOT" ] || exit 0\n${nodeImageInstallScript}`;
  return build(release, directory, {
    name: nodeImagePackage.name,
    write: (tree) => writeNodeImageTree(tree, { store }),
    control: `${control.join("\n")}\n`,
    scripts: { postinst },
    // The image is compressed already.
    compression: ["-Znone"],
  });
}

async function build(release: Release, directory: string, wanted: DebianPackage): Promise<string> {
  const { name, write, compression } = wanted;
  const file = join(directory, `${name}_${release.version}_${architecture}.deb`);
  const tree = mkdtempSync(join(tmpdir(), "provision-package-"));
  try {
    await write(tree);
    await writeControlFiles(tree, release, wanted);
    mkdirSync(directory, { recursive: true });
    await execa("dpkg-deb", ["--root-owner-group", ...compression, "--build", tree, `${file}.new`], {
      env: { SOURCE_DATE_EPOCH: String(Math.floor(release.date.getTime() / 1000)) },
    });
    renameSync(`${file}.new`, file);
    return file;
  } finally {
    for (const path of [tree, `${file}.new`]) rmSync(path, { recursive: true, force: true });
  }
}

async function writeControlFiles(
  tree: string,
  { version, maintainer }: Release,
  { control, scripts }: DebianPackage,
): Promise<void> {
  // The modes must not depend on the umask of the checkout.
  await execa("chmod", ["-R", "u=rwX,go=rX,a-s", tree]);
  const files = readdirSync(tree, { recursive: true, encoding: "utf8" })
    .filter((path) => lstatSync(join(tree, path)).isFile())
    .toSorted();
  const { stdout: sums } = await execa("md5sum", ["--", ...files], { cwd: tree });
  const kibibytes = files.reduce((sum, path) => sum + Math.ceil(lstatSync(join(tree, path)).size / 1024), 0);
  const fields: Readonly<Record<string, string>> = {
    Version: version,
    Architecture: architecture,
    Maintainer: maintainer,
    "Installed-Size": String(kibibytes),
    ...relations(readRequirements(imageArchitectures)),
  };
  mkdirSync(join(tree, "DEBIAN"));
  writeFileSync(
    join(tree, "DEBIAN/control"),
    control.replaceAll(/\$\{([\w-]+)\}/g, (all, name: string) => fields[name] ?? all),
  );
  writeFileSync(join(tree, "DEBIAN/md5sums"), `${sums}\n`);
  for (const [name, script] of Object.entries(scripts)) {
    writeFileSync(join(tree, "DEBIAN", name), script);
    chmodSync(join(tree, "DEBIAN", name), 0o755);
  }
}

function relations(
  requirements: readonly Requirement[],
): Record<"Depends" | "Recommends" | "Suggests", string> {
  const of = (wanted: Requirement["kind"]): string[] =>
    requirements.filter(({ kind }) => kind === wanted).map(({ debianPackage }) => debianPackage);
  return {
    Depends: [
      ...of("head").map((name) => (name === "ipxe" ? `ipxe | ${nodeImagePackage.name}` : name)),
      of("nfs").join(" | "),
    ].join(", "),
    Recommends: [...of("nat"), ...of("images")].join(", "),
    // chrony replaces the machine's time daemon, so nothing installs it automatically.
    Suggests: [
      ...of("frontend"),
      ...of("lab"),
      ...imageArchitectures.flatMap(of),
      serverPrograms.ntp.debianPackage,
      // provision head installs it without starting its service.
      "etcd-server",
    ].join(", "),
  };
}
