import { createHash } from "node:crypto";
import { closeSync, createReadStream, lstatSync, openSync, readlinkSync, readSync } from "node:fs";
import path from "node:path";
import { pipeline } from "node:stream/promises";
import { AppError } from "../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../state/model/image-architecture.ts";
import { commonImageFiles } from "../../paths.ts";
import { entriesBelow } from "./walk.ts";

/** Goes up when the same definition is built into something else than before. */
const builderVersion = 3;

export type Inputs = {
  definitionDirectory: string;
  architecture: ImageArchitecture;
  /** SHA-256 of the Node binary. */
  nodeDigest: string;
  /** The version whose kernel and initrd it gets, where that is another image's: `debian-13@20261122-3f9a1c04`. */
  kernelOf?: string;
};

/**
 * SHA-256 over everything that goes into an image, except for Debian's archive: what it offers today is only taken by a
 * build that is forced.
 */
export function inputsDigest(inputs: Inputs): string {
  const hash = createHash("sha256");
  hash.update(`builder ${builderVersion}\narchitecture ${inputs.architecture}\nnode ${inputs.nodeDigest}\n`);
  if (inputs.kernelOf !== undefined) hash.update(`kernel of ${inputs.kernelOf}\n`);
  return hash.update(commonFilesDigest()).update(describeFiles(inputs.definitionDirectory)).digest("hex");
}

/** Returns the SHA-256 of images/common, which identifies the initrd of this release. */
export function commonFilesDigest(): string {
  return createHash("sha256").update(describeFiles(commonImageFiles)).digest("hex");
}

/** Returns one line with the kind, checksum and name of each file below a directory. Each of `privateFiles` gets a second one. */
export function describeFiles(root: string, privateFiles: readonly string[] = []): string {
  const lines = entriesBelow(root)
    .filter(({ directory }) => !directory)
    .map(({ name }) => `${describe(path.join(root, name))} ${JSON.stringify(name)}\n`);
  return [...lines, ...privateFiles.map((name) => `private ${JSON.stringify(name)}\n`)].join("");
}

export async function fileDigest(file: string): Promise<string> {
  const hash = createHash("sha256");
  await pipeline(createReadStream(file, { highWaterMark: 1024 * 1024 }), hash);
  return hash.digest("hex");
}

/** Of the mode only "may be run": the rest depends on the umask of the checkout. */
function describe(file: string): string {
  const stat = lstatSync(file);
  if (stat.isSymbolicLink()) return `link ${JSON.stringify(readlinkSync(file))}`;
  if (!stat.isFile())
    throw new AppError("invalid", `${file} is not a regular file, directory or symbolic link`);
  const kind = (stat.mode & 0o100) === 0 ? "file" : "program";
  return `${kind} ${contentDigest(file)}`;
}

/** Reads in pieces, because a vendor's installer can be larger than the largest buffer. */
function contentDigest(file: string): string {
  const hash = createHash("sha256");
  const piece = Buffer.allocUnsafe(256 * 1024);
  const descriptor = openSync(file, "r");
  try {
    for (let bytes = readSync(descriptor, piece); bytes > 0; bytes = readSync(descriptor, piece)) {
      hash.update(piece.subarray(0, bytes));
    }
  } finally {
    closeSync(descriptor);
  }
  return hash.digest("hex");
}
