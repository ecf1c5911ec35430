// Copies an image version between the heads as a tar stream.
import { existsSync, mkdirSync, readFileSync, renameSync, statfsSync } from "node:fs";
import { join } from "node:path";
import type { Readable, Writable } from "node:stream";
import { foreignFilesForImage } from "../../nodes/image/store-areas.ts";
import { refuseForeignFiles } from "../../base/os/ownership.ts";
import { removeTree } from "../../../common/remove-tree.ts";
import { formatBytes } from "../../../common/sizes.ts";
import { type Manifest, versionFiles } from "../../nodes/image/manifest.ts";
import { removePartialVersion, removeVersions } from "../../nodes/image/removal.ts";
import { packVersion, storedBytes, unpackVersion } from "../../nodes/image/transfer/version-tar.ts";
import { AppError } from "../../base/lib/errors.ts";
import { isImageName, isVersionName } from "../../state/model/image-reference.ts";
import { flush } from "../../base/os/files.ts";
import { run } from "../../base/os/processes.ts";
import type { KeptCopies } from "./kept-copies.ts";

export type VersionName = Pick<Manifest, "name" | "version">;

/** A copy leaves this much space free, because the database and etcd can be on the same disk. */
const reservedBytes = 1024 ** 3;

/** Writes a version to `output`. A failure destroys `output`, so that the receiver does not take a part for the whole. */
export async function sendVersion(
  store: string,
  { name, version }: VersionName,
  output: Writable,
): Promise<void> {
  const directory = join(store, name, version);
  const manifest = join(directory, versionFiles.manifest);
  if (!isImageName(name) || !isVersionName(version) || !existsSync(manifest))
    throw new AppError("not-found", `the other head does not have ${name}@${version} either`);
  await packVersion(directory, output);
}

export type Download = {
  /** The content of the version's manifest. */
  manifest: Buffer;
  open: () => Promise<Readable>;
  onProgress: (percent: number) => void;
  signal: AbortSignal;
  /** These copies give way if the disk is short of space, and receive the build that the version replaces. */
  kept?: KeptCopies;
};

/** Adds a version to the store in one step, once all of it is on the disk. It replaces another build with the same name. */
export async function receiveVersion(
  store: string,
  { manifest, open, onProgress, signal, kept }: Download,
  draftName = ".copying",
): Promise<void> {
  const { name, version, bytes, squashfsBytes = 0 } = JSON.parse(manifest.toString()) as Manifest;
  const [draft, directory] = [join(store, draftName), join(store, name, version)];
  await removePartialVersion(draft);
  refuseForeignFiles(foreignFilesForImage(join(store, name)));
  mkdirSync(join(store, name), { recursive: true, mode: 0o755 });
  const neededBytes = storedBytes({ bytes, squashfsBytes }) + reservedBytes;
  await kept?.prune(neededBytes);
  checkSpace(store, neededBytes);
  try {
    mkdirSync(draft, { mode: 0o700 });
    await unpackVersion(await open(), draft, signal, (received) =>
      onProgress(Math.min(99, Math.floor((100 * received) / (bytes + squashfsBytes)))),
    );
    if (!readFileSync(join(draft, versionFiles.manifest)).equals(manifest))
      throw new Error("the other head has a different build with this name");
    await run(["sync", "-f", draft]);
    signal.throwIfAborted();
    if (existsSync(directory)) {
      if (kept === undefined) await removeVersions(store, [{ name, version }]);
      else kept.move(directory, join(name, version));
    }
    renameSync(draft, directory);
    await flush(join(store, name));
  } finally {
    await removeTree(draft);
  }
}

function checkSpace(store: string, neededBytes: number): void {
  const { bavail, bsize } = statfsSync(store);
  if (bavail * bsize >= neededBytes) return;
  throw new Error(
    `${store} has ${formatBytes(bavail * bsize)} free, but the copy needs ${formatBytes(neededBytes)}`,
  );
}
