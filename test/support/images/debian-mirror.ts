import { mkdirSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { execa } from "execa";
import type { ImageDefinition } from "../../../server/nodes/image/definition.ts";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { writeFiles } from "./apt-repository.ts";

/**
 * Copies the part of Debian's archives that a definition and `more` packages need to `directory`/debian and `directory`/debian-security.
 * The indexes are Debian's own, so their signatures are valid, and they list packages that the copy lacks.
 */
export async function copyDebianArchives(
  directory: string,
  definition: ImageDefinition,
  more: readonly string[],
): Promise<void> {
  const { suite, components, packages, packagesByArchitecture } = definition;
  using state = mkdtempDisposableSync(join(tmpdir(), "provision-apt-"));
  const origin = "http://deb.debian.org";
  const suites = {
    [suite]: "debian",
    [`${suite}-updates`]: "debian",
    [`${suite}-security`]: "debian-security",
  };
  const keyring = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]";
  const sources = (top: string): string =>
    Object.entries(suites)
      .map(([name, archive]) => `deb ${keyring} ${top}/${archive} ${name} ${components.join(" ")}\n`)
      .join("");
  writeFiles(state.path, {
    "apt.conf": `Dir "${state.path}"; Dir::State::status "${state.path}/status"; APT::Install-Recommends "false";
      Acquire::Languages "none"; APT::Sandbox::User "root";\n`,
    "etc/apt/sources.list": sources(`copy://${directory}`),
    "var/lib/apt/lists/partial/.keep": "",
    "var/cache/apt/archives/partial/.keep": "",
    status: "",
  });
  const env = { APT_CONFIG: join(state.path, "apt.conf"), LC_ALL: "C" };
  /** Each file has its path in the copy, and optionally its path in the archive. */
  const download = async (files: readonly (readonly [string, string?])[]): Promise<void> => {
    for (const [path] of files) mkdirSync(dirname(join(directory, path)), { recursive: true });
    const words = files.flatMap(([path, source = path]) => [
      `${origin}/${source}`,
      join(directory, path),
      "",
    ]);
    await execa("/usr/lib/apt/apt-helper", ["download-file", ...words], { env });
  };
  for (const [name, archive] of Object.entries(suites)) {
    const top = `${archive}/dists/${name}`;
    await download([[`${top}/InRelease`]]);
    const release = readFileSync(join(directory, top, "InRelease"), "utf8");
    await download(
      components.map((component) => {
        const index = `${component}/binary-${hostArchitecture}`;
        const sum = new RegExp(`^ ([0-9a-f]{64}) +\\d+ ${index}/Packages\\.xz$`, "m").exec(release)?.[1];
        return [`${top}/${index}/Packages.xz`, `${top}/${index}/by-hash/SHA256/${sum}`];
      }),
    );
  }
  await execa("apt-get", ["update", "--error-on=any"], { env });
  // A build installs the essential packages by themselves first, so it can choose other alternatives than one installation would.
  const paths = new Set<string>();
  const wanted = [...packages, ...(packagesByArchitecture[hostArchitecture] ?? []), ...more];
  // The customize.sh of debian-13 downloads the packages of the boot loaders.
  const loaders =
    hostArchitecture === "amd64" ? ["shim-signed", "grub-efi-amd64-signed"] : ["grub-efi-arm64-unsigned"];
  const install = ["install", "--yes", "?essential"];
  for (const words of [install, [...install, ...wanted], ["download", "ipxe", ...loaders]]) {
    const { stdout } = await execa("apt-get", ["--print-uris", ...words], { env });
    for (const [, uri = ""] of stdout.matchAll(/^'copy:(\S+)'/gm))
      paths.add(decodeURIComponent(uri).slice(directory.length + 1));
  }
  await download([...paths].map((path) => [path]));
}
