import {
  chmodSync,
  copyFileSync,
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
import { installationRoot } from "../server/paths.ts";
import { readRequirements, type Requirement } from "../server/state/host/requirements.ts";
import { serverPrograms } from "../server/state/host/server-programs.ts";
import { type Release, writeDebianTree } from "./debian-tree.ts";

const controlDirectory = join(installationRoot, "packaging/debian");

/** Builds the package for this machine's architecture in `directory`, and returns its path. `fast` trades size for time. */
export async function buildDebianPackage(
  release: Release,
  directory: string,
  fast: boolean,
): Promise<string> {
  const file = join(directory, `provision_${release.version}_${architecture}.deb`);
  const tree = mkdtempSync(join(tmpdir(), "provision-package-"));
  try {
    await writeDebianTree(tree, release);
    await writeControlFiles(tree, release);
    mkdirSync(directory, { recursive: true });
    const compression = fast ? ["-Zgzip", "-z1"] : ["-Zxz"];
    await execa("dpkg-deb", ["--root-owner-group", ...compression, "--build", tree, `${file}.new`], {
      env: { SOURCE_DATE_EPOCH: String(Math.floor(release.date.getTime() / 1000)) },
    });
    renameSync(`${file}.new`, file);
    return file;
  } finally {
    for (const path of [tree, `${file}.new`]) rmSync(path, { recursive: true, force: true });
  }
}

async function writeControlFiles(tree: string, { version, maintainer }: Release): Promise<void> {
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
  const control = readFileSync(join(controlDirectory, "control"), "utf8");
  mkdirSync(join(tree, "DEBIAN"));
  writeFileSync(
    join(tree, "DEBIAN/control"),
    control.replaceAll(/\$\{([\w-]+)\}/g, (all, name: string) => fields[name] ?? all),
  );
  writeFileSync(join(tree, "DEBIAN/md5sums"), `${sums}\n`);
  for (const name of ["postinst", "prerm", "postrm"]) {
    copyFileSync(join(controlDirectory, name), join(tree, "DEBIAN", name));
    chmodSync(join(tree, "DEBIAN", name), 0o755);
  }
}

function relations(
  requirements: readonly Requirement[],
): Record<"Depends" | "Recommends" | "Suggests", string> {
  const of = (wanted: Requirement["kind"]): string[] =>
    requirements.filter(({ kind }) => kind === wanted).map(({ debianPackage }) => debianPackage);
  return {
    Depends: [...of("head"), of("nfs").join(" | ")].join(", "),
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
