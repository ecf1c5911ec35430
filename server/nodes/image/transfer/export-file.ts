import { createHash } from "node:crypto";
import { accessSync, constants, statSync } from "node:fs";
import { open } from "node:fs/promises";
import path from "node:path";
import { pipeline } from "node:stream/promises";
import { constants as zlib, createZstdCompress } from "node:zlib";
import { formatBytes } from "../../../../common/sizes.ts";
import { AppError, errnoOf, messageOf } from "../../../base/lib/errors.ts";
import { freeBytes, readJson, replaceWithAsync } from "../../../base/os/files.ts";
import { type ImageVersion, referenceOf } from "../../../state/model/image.ts";
import { checkWhole } from "../library.ts";
import { versionFiles } from "../manifest.ts";
import type { BuildProgress } from "../progress.ts";
import { findDamage } from "../verity.ts";
import { encodeManifest, encodePrefix, prefixBytes } from "./image-file.ts";
import { packVersion } from "./version-tar.ts";

type Controls = { signal: AbortSignal; onProgress: (progress: BuildProgress) => void };

/** Returns about the size of a version's file. The tree shrinks to the size of its root file, and the rest is compressed already. */
export function estimatedFileBytes({ bytes, squashfsBytes, kernel, initrd }: ImageVersion): number {
  const tree = squashfsBytes === undefined ? bytes : squashfsBytes * 2.1;
  return Math.ceil(tree + statSync(kernel).size + 2 * statSync(initrd).size);
}

/** @throws AppError if the version is incomplete, or `file` cannot take it */
export function checkExport(image: ImageVersion, file: string, overwrite: boolean): void {
  checkWhole(image);
  const directory = path.dirname(file);
  try {
    accessSync(`${directory}/`, constants.W_OK);
  } catch (cause) {
    const reason = errnoOf(cause) === "ENOENT" ? "the directory does not exist" : messageOf(cause);
    throw new AppError("environment", `cannot write to ${directory}: ${reason}`, { cause });
  }
  const existing = statSync(file, { throwIfNoEntry: false });
  if (existing?.isFile() === false) throw new AppError("invalid", `${file} is not a regular file`);
  if (existing !== undefined && !overwrite)
    throw new AppError("conflict", `${file} already exists`, { hint: "--force to overwrite it" });
  const [free = Infinity, needed] = [freeBytes(directory), estimatedFileBytes(image)];
  const leftOver = statSync(draftOf(file), { throwIfNoEntry: false })?.size ?? 0;
  if (free + leftOver < needed) {
    const message = `${directory} has ${formatBytes(free)} free, but the file needs about ${formatBytes(needed)}`;
    throw new AppError("environment", message, { hint: "free up space, or write to another directory" });
  }
}

/** Writes a version to an image file, and returns the file's size. The file appears only when it is complete. */
export async function exportVersion(image: ImageVersion, file: string, controls: Controls): Promise<number> {
  const { signal, onProgress } = controls;
  onProgress({ phase: "checking the root file", percent: 0 });
  await checkRootFile(image);
  try {
    await replaceWithAsync(file, (draft) => writeImageFile(image, draft, controls), draftOf(file));
  } catch (cause) {
    if (signal.aborted)
      throw new AppError("unavailable", "the export was interrupted; the partial file was removed", {
        cause,
      });
    const hint = /Permission denied/.test(messageOf(cause)) ? { hint: "run the command with sudo" } : {};
    throw new AppError("environment", `cannot write ${file}: ${messageOf(cause)}`, { cause, ...hint });
  }
  return statSync(file).size;
}

/** With a fixed name, the next export removes what a killed one has left. */
function draftOf(file: string): string {
  return `${file}.provision-partial`;
}

/** The file's checksum would vouch for damage that the version has already. A head without veritysetup skips this check. */
async function checkRootFile(image: ImageVersion): Promise<void> {
  const { squashfs, squashfsBytes = 0, verity } = image;
  if (squashfs === undefined || verity === undefined) return;
  const damage = await findDamage(squashfs, verity, squashfsBytes).catch(() => undefined);
  if (damage === undefined) return;
  throw new AppError("conflict", `the root file of ${referenceOf(image)} is damaged: ${damage}`, {
    hint: `export another version, or provision build-image ${image.name} --force`,
  });
}

async function writeImageFile(
  image: ImageVersion,
  file: string,
  { signal, onProgress }: Controls,
): Promise<void> {
  const directory = path.dirname(image.root);
  const json = encodeManifest(readJson(path.join(directory, versionFiles.manifest)));
  const hash = createHash("sha256");
  // The archive contains files that only root may read in the store, such as /etc/shadow.
  await using handle = await open(file, "wx", 0o600);
  await handle.writeFile(Buffer.concat([Buffer.alloc(prefixBytes), json]));
  hash.update(json);
  const compressor = createZstdCompress({ chunkSize: 1024 ** 2, params: { [zlib.ZSTD_c_checksumFlag]: 1 } });
  const total = image.bytes + (image.squashfsBytes ?? 0);
  const write = async (chunks: AsyncIterable<Buffer>): Promise<void> => {
    for await (const chunk of chunks) {
      hash.update(chunk);
      await handle.writeFile(chunk);
      const percent = Math.min(99, Math.floor((100 * compressor.bytesWritten) / total));
      onProgress({ phase: `packing ${referenceOf(image)}`, percent });
    }
  };
  const results = await Promise.allSettled([
    pipeline(compressor, write, { signal }),
    packVersion(directory, compressor),
  ]);
  // A failure on one side also ends the other, with an error that does not name the cause.
  const errors = results.flatMap((result): unknown[] =>
    result.status === "rejected" ? [result.reason] : [],
  );
  if (errors.length > 0)
    throw errors.find((each) => errnoOf(each) !== "ERR_STREAM_PREMATURE_CLOSE") ?? errors[0];
  const { size } = await handle.stat();
  await handle.write(encodePrefix(json.length, size, hash.digest()), 0, prefixBytes, 0);
}
