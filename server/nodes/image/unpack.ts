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
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../state/model/image-architecture.ts";
import { execa } from "../../base/os/execa.ts";
import { notInstalled } from "../../base/os/system-packages.ts";
import { diskFullHint, lastWords } from "./failure.ts";
import { pathsText, removeInvalidNames } from "./foreign-tree.ts";
import {
  findSavedImages,
  needsConversion,
  type SavedImage,
  type SavedImages,
  selectImage,
  type WantedImage,
  writeLayoutOf,
} from "./saved-images.ts";
import { entriesBelow } from "./walk.ts";

/** The source of an image. `tag` is the name of an image in the layout, and `reference` is one of containers-transports(5). */
export type ImportSource =
  | { kind: "directory" | "tar"; path: string }
  | { kind: "oci"; path: string; tag?: string | undefined }
  | { kind: "registry"; reference: string; withoutTls?: boolean };

/**
 * Parses an import source: `oci:DIR[:NAME]`, another transport of skopeo, a directory or a tar archive.
 * @throws AppError "invalid" or "not-found"
 */
export function parseSource(text: string): ImportSource {
  const oci = /^oci:(?<path>[^:]+)(?::(?<tag>.+))?$/.exec(text)?.groups;
  if (oci !== undefined) {
    const place = path.resolve(oci["path"] ?? "");
    if (!existsSync(path.join(place, "oci-layout"))) {
      throw new AppError("not-found", `${place} is not an OCI layout: the file oci-layout is missing`);
    }
    return { kind: "oci", path: place, tag: oci["tag"] };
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
 * Brings the tree into the workspace, and returns sentences that name what it has left out. tar(1) strips what would lead out of
 * the tree, and makes links only after everything that they could lead astray; umoci resolves every path inside it.
 */
export async function unpack(job: Unpacking): Promise<string[]> {
  const { source, workspace, root } = job;
  const scratch = path.resolve(workspace, "unpacking");
  mkdirSync(scratch);
  const inScratch = { ...job, workspace: scratch, root: path.resolve(root) };
  let copied: string | undefined;
  switch (source.kind) {
    case "directory": {
      const saved = findSavedImages(source.path);
      if (saved === undefined) copied = await copyDirectory(source.path, inScratch);
      else await unpackSaved(saved, { origin: source.path }, inScratch);
      break;
    }
    case "tar": {
      await unpackArchive({ origin: source.path }, inScratch);
      break;
    }
    case "oci": {
      const wanted = { origin: source.path, name: source.tag };
      await unpackSaved({ format: "oci", directory: source.path }, wanted, inScratch);
      break;
    }
    case "registry": {
      const [, file, name] = /^(?:oci|docker)-archive:([^:]+)(?::(.+))?$/.exec(source.reference) ?? [];
      if (file !== undefined) await unpackArchive({ origin: path.resolve(file), name }, inScratch);
      else
        await unpackReference(
          source.reference.replace(/(?<=^dir:).+/, (dir) => path.resolve(dir)),
          inScratch,
        );
      break;
    }
  }
  removeTreeSync(scratch);
  if (!lstatSync(root).isDirectory()) throw new AppError("invalid", "the unpacked source is not a directory");
  const invalidNames = removeInvalidNames(root);
  const mounts = copied === undefined ? [] : otherFileSystems(copied, root);
  const devices = removeDevices(root);
  return [
    ...invalidNames,
    ...(mounts.length === 0
      ? []
      : [`left out other file systems; import a tar archive to include them: ${pathsText(mounts)}`]),
    ...(devices.length === 0 ? [] : [`left out device files, sockets and pipes: ${pathsText(devices)}`]),
  ];
}

/** Every boot recreates the contents of these directories. */
const volatile = /^\/(?:dev|proc|sys|run|tmp)(?:\/|$)/;

/** Copies one file system, and returns the directory that has become the root. */
async function copyDirectory(directory: string, job: Unpacking): Promise<string> {
  const top = realpathSync(rootWithin(directory) ?? directory);
  await runProgram(
    "cp",
    ["-a", "-x", "--reflink=auto", "--no-target-directory", top, job.root],
    "coreutils",
    job,
  );
  return top;
}

/** Returns the mount points and subvolumes below `top`, whose contents its copy `root` lacks. */
function otherFileSystems(top: string, root: string): string[] {
  const { dev } = lstatSync(top);
  const isElsewhere = (place: string): boolean =>
    (lstatSync(path.join(top, place), { throwIfNoEntry: false })?.dev ?? dev) !== dev;
  return entriesBelow(root)
    .flatMap(({ name, directory }) => (directory ? [`/${name}`] : []))
    .filter((place) => !volatile.test(place) && isElsewhere(place));
}

async function unpackArchive(wanted: WantedImage, job: Unpacking): Promise<void> {
  const archive = path.join(job.workspace, "archive");
  mkdirSync(archive);
  const words = ["--extract", "--force-local", "--file", wanted.origin, "--directory", archive];
  const attributes = ["--numeric-owner", "--same-permissions", "--xattrs", "--xattrs-include=*"];
  const output = await runProgram("tar", [...words, ...attributes, "--block-number"], "tar", job);
  const saved = findSavedImages(archive);
  if (saved !== undefined) return await unpackSaved(saved, wanted, job);
  // tar succeeds if an archive is cut off between two files. Only this line of --block-number shows it.
  if (output.includes("** End of File **")) {
    throw new AppError(
      "invalid",
      `${wanted.origin} is incomplete: it lacks the end marker of a tar archive`,
      {
        hint: "create or copy the archive again; if it is complete, extract it and import the directory",
      },
    );
  }
  renameSync(rootWithin(archive) ?? archive, job.root);
}

async function unpackSaved(saved: SavedImages, wanted: WantedImage, job: Unpacking): Promise<void> {
  const { format, directory } = saved;
  if (format === "dir") return await unpackReference(`dir:${directory}`, job);
  const image = selectImage(saved, { ...wanted, architecture: job.architecture });
  if (format === "oci") return await unpackOci(directory, image, job);
  // skopeo reads Docker's format only from an archive.
  await runProgram("tar", ["--create", "--file", "docker.tar", "--directory", directory, "."], "tar", job);
  await unpackReference(`docker-archive:docker.tar:@${image.index}`, job);
}

async function unpackReference(reference: string, job: Unpacking): Promise<void> {
  const flags =
    job.source.kind === "registry" && job.source.withoutTls === true ? ["--src-tls-verify=false"] : [];
  await copyImage([...flags, reference, "oci:layout:import"], job);
  const directory = path.join(job.workspace, "layout");
  await unpackOci(directory, selectImage({ format: "oci", directory }, { origin: reference }), job);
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

async function unpackOci(layout: string, image: SavedImage, job: Unpacking): Promise<void> {
  const { workspace, root } = job;
  // umoci and skopeo each reject some names and media types in an index, so they get a layout with only this image.
  writeLayoutOf(layout, image, path.join(workspace, "selected"), "import");
  let name = "selected";
  if (needsConversion(layout, image)) {
    // skopeo decompresses layers only into its `dir` format.
    await copyImage(["--dest-decompress", "oci:selected", "dir:plain"], job);
    name = "converted";
    await copyImage(["--dest-oci-accept-uncompressed-layers", "dir:plain", `oci:${name}:import`], job);
    removeTreeSync(path.join(workspace, "plain"));
  }
  await runProgram("umoci", ["unpack", "--image", `${name}:import`, "bundle"], "umoci", job);
  renameSync(path.join(workspace, "bundle/rootfs"), root);
}

function copyImage(args: readonly string[], job: Unpacking): Promise<string> {
  const platform = job.architecture === undefined ? [] : [`--override-arch=${job.architecture}`];
  // An OCI layout cannot store signatures. skopeo still checks those that the machine's policy requires.
  return runProgram(
    "skopeo",
    [...platform, "copy", "--quiet", "--remove-signatures", ...args],
    "skopeo",
    job,
  );
}

/** Removes device files, because nodes make their own. Returns those that a boot does not create again. */
function removeDevices(root: string): string[] {
  const devices = entriesBelow(root).flatMap(({ name, directory }) => {
    const stat = directory ? undefined : lstatSync(path.join(root, name));
    return stat === undefined || stat.isFile() || stat.isSymbolicLink() ? [] : [`/${name}`];
  });
  for (const place of devices) rmSync(path.join(root, place));
  return devices.filter((place) => !volatile.test(place));
}

/** Runs a program in the workspace, and returns its output. Paths there are relative, because skopeo and umoci end a path at its first colon. */
async function runProgram(
  name: string,
  args: readonly string[],
  debianPackage: string,
  { workspace, signal }: Unpacking,
): Promise<string> {
  // A program that outlived a killed import would keep writing into a workspace that the next build removes.
  const result = await execa("setpriv", ["--pdeathsig", "KILL", name, ...args], {
    cwd: workspace,
    // Messages are matched in English.
    env: { LC_ALL: "C.UTF-8", LANGUAGE: "" },
    all: true,
    reject: false,
    stdin: "ignore",
    cancelSignal: signal,
  });
  signal.throwIfAborted();
  if (errnoOf(result.cause) === "ENOENT") throw notInstalled("setpriv", "util-linux");
  if (result.exitCode === 127) throw notInstalled(name, debianPackage);
  if (!result.failed) return result.all;
  const lines = result.all.split("\n").filter((line) => !/^block \d+: \*\* /.test(line));
  const message = [`${name} could not unpack the source:`, ...lastWords(lines)].join("\n  ");
  // tar gives no reason for a write that is cut short.
  if (/no space left on device|disk quota exceeded|: wrote only \d+ of /i.test(result.all))
    throw new AppError("environment", message, { hint: diskFullHint });
  throw new AppError("invalid", message);
}
