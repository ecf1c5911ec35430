import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import path from "node:path";
import { execa } from "execa";
import { AppError, errnoOf, notInstalled } from "../lib/errors.ts";
import type { ImageArchitecture } from "../model/image-architecture.ts";
import { lastWords } from "./failure.ts";
import { needsConversion } from "./oci-layout.ts";
import { entriesBelow } from "./walk.ts";

/** Where an image comes from. `registry`: in skopeo's words (containers-transports(5)). */
export type ImportSource =
  | { kind: "directory" | "tar"; path: string }
  | { kind: "oci"; path: string; tag: string }
  | { kind: "registry"; reference: string };

/**
 * Parses an import source: `oci:DIR[:TAG]`, `docker://REPOSITORY`, a directory or a tar archive.
 * @throws AppError "invalid" or "not-found"
 */
export function parseSource(text: string): ImportSource {
  const oci = /^oci:(?<path>[^:]+)(?::(?<tag>[\w.-]+))?$/.exec(text)?.groups;
  if (oci !== undefined) {
    const place = path.resolve(oci["path"] ?? "");
    if (!existsSync(path.join(place, "oci-layout"))) {
      throw new AppError("not-found", `${place} is not an OCI layout: the file oci-layout is missing`);
    }
    return { kind: "oci", path: place, tag: oci["tag"] ?? "latest" };
  }
  if (/^(?:docker|docker-archive|oci-archive|containers-storage|docker-daemon|dir):./.test(text)) {
    return { kind: "registry", reference: text };
  }
  const place = path.resolve(text);
  const stat = statSync(place, { throwIfNoEntry: false });
  if (stat === undefined) {
    throw new AppError("not-found", `import source ${place} not found`, {
      hint: "a directory, a tar archive (.gz, .zst, .xz), oci:DIR:TAG, or docker://REPOSITORY",
    });
  }
  return { kind: stat.isDirectory() ? "directory" : "tar", path: place };
}

export type Unpacking = {
  source: ImportSource;
  /** A directory that only its owner may enter; the tree is made in it as `rootfs`. */
  workspace: string;
  root: string;
  /** Selects from a multi-platform container image. Default: this machine's architecture. */
  architecture?: ImageArchitecture;
  signal: AbortSignal;
};

/**
 * Brings the tree into the workspace. tar(1) strips what would lead out of it, and makes links only after everything that
 * they could lead astray; umoci resolves every path inside it. Device files go: nodes make their own.
 */
export async function unpack(job: Unpacking): Promise<void> {
  const { source, workspace, root, signal } = job;
  const program = (name: string, args: readonly string[], hint: string): Promise<void> =>
    runProgram(name, args, hint, signal);
  switch (source.kind) {
    case "directory": {
      // -x: what is mounted in it, a running system's /proc, stays out.
      const top = realpathSync(rootWithin(source.path) ?? source.path);
      await program("cp", ["-a", "-x", "--reflink=auto", "--no-target-directory", top, root], "cp");
      break;
    }
    case "tar": {
      const archive = path.join(workspace, "archive");
      mkdirSync(archive);
      const words = ["--extract", "--file", source.path, "--directory", archive, "--numeric-owner"];
      await program(
        "tar",
        [...words, "--same-permissions", "--xattrs", "--xattrs-include=*"],
        "tar zstd xz-utils",
      );
      const transport = savedImageTransport(archive);
      if (transport === undefined) renameSync(rootWithin(archive) ?? archive, root);
      rmSync(archive, { recursive: true, force: true });
      if (transport !== undefined)
        await unpack({ ...job, source: { kind: "registry", reference: `${transport}:${source.path}` } });
      break;
    }
    case "oci": {
      await unpackOci(source.path, source.tag, job);
      break;
    }
    case "registry": {
      const layout = path.join(workspace, "layout");
      await copyImage([source.reference, `oci:${layout}:import`], job);
      await unpackOci(layout, "import", job);
      rmSync(layout, { recursive: true });
      break;
    }
  }
  if (!lstatSync(root).isDirectory()) throw new AppError("invalid", "the unpacked source is not a directory");
  removeDevices(root);
}

/**
 * Returns the subdirectory that holds the root file system, if `directory` only wraps it: `rootfs` of LXC, Warewulf and OCI bundles, or
 * the only directory of an archive.
 */
function rootWithin(directory: string): string | undefined {
  const isRoot = (place: string): boolean =>
    ["etc", "usr"].some((name) => lstatSync(path.join(place, name), { throwIfNoEntry: false }) !== undefined);
  if (isRoot(directory)) return undefined;
  const names = readdirSync(directory, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? [entry.name] : [],
  );
  const name = names.length === 1 ? names[0] : names.find((each) => each === "rootfs");
  if (name === undefined) return undefined;
  const inner = path.join(directory, name);
  return isRoot(inner) ? inner : rootWithin(inner);
}

/** Returns skopeo's transport for an unpacked archive of `docker save` or `podman save`, and undefined for any other archive. */
function savedImageTransport(archive: string): string | undefined {
  const has = (name: string): boolean => existsSync(path.join(archive, name));
  if (has("etc") || has("usr") || has("rootfs")) return undefined;
  if (has("manifest.json")) return "docker-archive";
  return has("oci-layout") ? "oci-archive" : undefined;
}

async function unpackOci(layout: string, tag: string, job: Unpacking): Promise<void> {
  const { workspace, root, signal } = job;
  const converted = path.join(workspace, "converted");
  let image = `${layout}:${tag}`;
  if (needsConversion(layout, tag)) {
    // skopeo decompresses layers only into its `dir` format.
    const plain = path.join(workspace, "plain");
    await copyImage(["--dest-decompress", `oci:${image}`, `dir:${plain}`], job);
    image = `${converted}:import`;
    await copyImage(["--dest-oci-accept-uncompressed-layers", `dir:${plain}`, `oci:${image}`], job);
    rmSync(plain, { recursive: true });
  }
  const bundle = path.join(workspace, "bundle");
  await runProgram("umoci", ["unpack", "--image", image, bundle], "umoci", signal);
  renameSync(path.join(bundle, "rootfs"), root);
  for (const directory of [bundle, converted]) rmSync(directory, { recursive: true, force: true });
}

function copyImage(args: readonly string[], { architecture, signal }: Unpacking): Promise<void> {
  const platform = architecture === undefined ? [] : [`--override-arch=${architecture}`];
  return runProgram("skopeo", [...platform, "copy", "--quiet", ...args], "skopeo", signal);
}

function removeDevices(root: string): void {
  for (const { name, directory } of entriesBelow(root)) {
    if (directory) continue;
    const place = path.join(root, name);
    const stat = lstatSync(place);
    if (stat.isBlockDevice() || stat.isCharacterDevice() || stat.isSocket() || stat.isFIFO()) rmSync(place);
  }
}

async function runProgram(
  name: string,
  args: readonly string[],
  packages: string,
  signal: AbortSignal,
): Promise<void> {
  const result = await execa(name, args, { all: true, reject: false, stdin: "ignore", cancelSignal: signal });
  signal.throwIfAborted();
  if (errnoOf(result.cause) === "ENOENT") throw notInstalled(name, packages);
  if (!result.failed) return;
  const words = lastWords(result.all.split("\n")).map((line) => `  ${line}`);
  throw new AppError("invalid", [`${name} could not unpack the source:`, ...words].join("\n"));
}
