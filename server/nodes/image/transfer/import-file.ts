import { chmodSync, lstatSync, readdirSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import path from "node:path";
import { pipeline } from "node:stream";
import { createZstdDecompress } from "node:zlib";
import { removeTreeSync } from "../../../../common/remove-tree.ts";
import { escapeControls } from "../../../../common/escape-controls.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { requireProgram } from "../../../base/os/processes.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import type { ImageVersion } from "../../../state/model/image.ts";
import type { BuildResult } from "../build.ts";
import { diskFullHint } from "../failure.ts";
import { changesOnly, flushTree, publishVersion } from "../finish.ts";
import { tagVersion } from "../tagging.ts";
import { checkWhole } from "../library.ts";
import { type Manifest, versionFiles } from "../manifest.ts";
import type { BuildProgress } from "../progress.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";
import { checkRoom, hasWorkspace, openWorkspace, removeWorkspace } from "../workspace.ts";
import { type Header, verifyImageFile } from "./image-file.ts";
import { storedBytes, unpackVersion } from "./version-tar.ts";

export type FileImport = {
  file: string;
  /** The image that gets the version. It can differ from the one that was exported. */
  name: string;
  architecture: ImageArchitecture;
  store: string;
  /** Undefined leaves the version without a tag. */
  tag: string | undefined;
  environment: Readonly<Record<string, string | undefined>>;
  onProgress: (progress: BuildProgress) => void;
  onNote?: (note: string) => void;
  signal: AbortSignal;
};

/** `known` is the version in the store that is the same build as the file. */
type Plan = Header & { known: ImageVersion | undefined };

const verifiedAt = 20;

/** Makes every check of an import, and changes nothing. */
export async function planFileImport(options: FileImport): Promise<Plan> {
  await using handle = await open(options.file);
  return await plan(handle, options);
}

/** Adds the version in an image file to the store, and tags it. If the store has that build already, only tags it. */
export async function importFile(given: FileImport): Promise<BuildResult> {
  const options = { ...given, onProgress: changesOnly(given.onProgress) };
  await using handle = await open(options.file);
  const planned = await plan(handle, options);
  const version = planned.known ?? (await addVersion(handle, planned, options));
  return {
    version: await tagVersion({ version, isImported: true }, options),
    cached: planned.known !== undefined,
  };
}

async function plan(handle: FileHandle, options: FileImport): Promise<Plan> {
  const { file, name, architecture, store, signal, onProgress, environment } = options;
  const header = await verifyImageFile(handle, file, {
    signal,
    onShare: (share) => onProgress({ phase: "verifying the file", percent: Math.floor(share * verifiedAt) }),
  }).catch((cause: unknown) => {
    throw signal.aborted ? interrupted(cause) : cause;
  });
  const { manifest } = header;
  if (manifest.architecture !== architecture) {
    throw new AppError(
      "invalid",
      `${file} has an image for ${manifest.architecture}, not for ${architecture}`,
      {
        hint: `--architecture ${manifest.architecture}, if the cluster has such nodes`,
      },
    );
  }
  const known = createImageCatalog(store)
    .list()
    .filter((image) => image.name === name && image.builtAtMs === manifest.builtAtMs)
    .find((image) => manifestOf(image)?.rootDigest === manifest.rootDigest && isWhole(image));
  if (known === undefined) {
    requireProgram("tar", "tar", environment["PATH"] ?? "/usr/bin:/bin");
    // `openWorkspace` checks the space too, after it has removed what a killed build or import has left.
    if (!hasWorkspace(store)) checkRoom(store, storedBytes(manifest));
  }
  return { ...header, known };
}

/** A head without an image builder can replace an incomplete version only by importing it again. */
function isWhole(image: ImageVersion): boolean {
  try {
    checkWhole(image);
    return true;
  } catch {
    return false;
  }
}

async function addVersion(
  handle: FileHandle,
  { manifest, archiveAt }: Header,
  { file, name, store, signal, onProgress }: FileImport,
): Promise<ImageVersion> {
  const workspace = await openWorkspace(store, name, undefined, storedBytes(manifest));
  try {
    chmodSync(workspace, 0o700);
    const source = handle.createReadStream({ start: archiveAt, highWaterMark: 1024 ** 2 });
    // An error on either side destroys the decompressor, and `unpackVersion` reports that.
    const archive = pipeline(source, createZstdDecompress({ chunkSize: 1024 ** 2 }), () => undefined);
    const total = manifest.bytes + (manifest.squashfsBytes ?? 0) + 1;
    await unpackVersion(archive, workspace, signal, (bytes) => {
      const percent = Math.min(98, Math.floor(verifiedAt + ((100 - verifiedAt) * bytes) / total));
      onProgress({ phase: "unpacking", percent });
    });
    checkEntries(workspace, manifest, file);
    onProgress({ phase: "flushing to disk", percent: 99 });
    removeTreeSync(path.join(workspace, versionFiles.manifest));
    await flushTree(workspace);
    signal.throwIfAborted();
    return publishVersion(workspace, { ...manifest, name }, store, manifest.version);
  } catch (cause) {
    await removeWorkspace(workspace);
    if (signal.aborted) throw interrupted(cause);
    throw cause instanceof AppError ? cause : unpackError(file, cause);
  }
}

/** The head serves the files beside the tree to anyone on the node network, so none of them may be a link to another of its files. */
function checkEntries(workspace: string, { squashfsBytes }: Manifest, file: string): void {
  const { root, kernel, initrd, squashfs } = versionFiles;
  const needed = [root, kernel, initrd, ...(squashfsBytes === undefined ? [] : [squashfs])];
  const wrong = [...needed, ...readdirSync(workspace)].find((entry) => {
    const stat = lstatSync(path.join(workspace, entry), { throwIfNoEntry: false });
    if (stat === undefined || (entry === squashfs && stat.size !== squashfsBytes)) return true;
    return entry === root ? !stat.isDirectory() : !stat.isFile();
  });
  if (wrong !== undefined)
    throw new AppError(
      "invalid",
      `${file} is damaged: its entry ${escapeControls(wrong)} is missing or invalid`,
    );
}

function interrupted(cause: unknown): AppError {
  return new AppError("unavailable", "the import was interrupted; the image store is unchanged", { cause });
}

function unpackError(file: string, cause: unknown): AppError {
  const reason = escapeControls(messageOf(cause));
  const hints: readonly (readonly [RegExp, string])[] = [
    [/No space left|quota exceeded|Wrote only/i, diskFullHint],
    [/Operation not permitted|Permission denied/, "run the command with sudo"],
  ];
  const hint = hints.find(([pattern]) => pattern.test(reason))?.[1];
  return new AppError("environment", `cannot unpack ${file}: ${reason}`, { cause, ...(hint && { hint }) });
}
