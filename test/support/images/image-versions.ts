import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { type Manifest, versionName } from "../../../server/nodes/image/manifest.ts";
import { moveTag } from "../../../server/nodes/image/tags.ts";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { writeFiles } from "./apt-repository.ts";

/** Writes minimal, untagged versions of an image to an image store, oldest first. */
export function writeImageVersions(
  store: string,
  versions: readonly string[],
  architecture = "amd64",
  name = "debian-13",
): void {
  for (const [index, version] of versions.entries()) {
    const place = join(store, name, version);
    mkdirSync(join(place, "rootfs/usr"), { recursive: true });
    for (const file of ["vmlinuz", "initrd.img"]) writeFileSync(join(place, file), "x");
    writeFileSync(
      join(place, "manifest.json"),
      JSON.stringify({
        name,
        version,
        architecture,
        suite: "trixie",
        kernelVersion: "6.12.1",
        initrdFeatures: ["tls"],
        kernelArguments: [],
        builtAtMs: index,
        inputsDigest: "abc",
        rootDigest: "def",
        bytes: 10,
        node: { sha256: "0" },
        packages: {},
      }),
    );
  }
}

/** Stores a version with apt-get that was built `days` ago, and returns its NAME@VERSION. */
export function addVersion(
  store: string,
  name: string,
  days: number,
  tag?: string,
  fields: Partial<Manifest> = {},
): string {
  const builtAtMs = Date.now() - days * 86_400_000 - 60_000;
  const version = versionName(builtAtMs, String(days).padStart(8, "0"), new Set());
  writeImageVersions(store, [version], hostArchitecture, name);
  const place = join(store, name, version);
  mkdirSync(join(place, "rootfs/usr/bin"));
  writeFileSync(join(place, "rootfs/usr/bin/apt-get"), "");
  const file = join(place, "manifest.json");
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), builtAtMs, ...fields }));
  if (tag !== undefined) moveTag(store, name, { atMs: builtAtMs, tag, version });
  return `${name}@${version}`;
}

/** Like `addVersion`, with a kernel. `modules` maps the paths of its modules to their aliases. */
export function addKernelVersion(
  store,
  name,
  days,
  tag,
  { release, modules = {}, builtIn = [], files = {}, ...fields },
) {
  const reference = addVersion(store, name, days, tag, { kernelVersion: release, ...fields });
  const aliases = Object.entries(modules).flatMap(([file, own]) =>
    own.map((alias) => `alias ${alias} ${basename(file, ".ko")}\n`),
  );
  const root = join(store, reference.replace("@", "/"), "rootfs");
  writeFiles(join(root, "usr/lib/modules", release), {
    ...Object.fromEntries(Object.keys(modules).map((file) => [file, ""])),
    "modules.alias": aliases.join(""),
    "modules.builtin": builtIn.join("\n"),
  });
  writeFiles(root, files);
  return reference;
}
