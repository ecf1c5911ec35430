// Copies an image version between the heads as a tar stream. It keeps owners, hard links, devices and extended attributes.
import { existsSync, mkdirSync, readFileSync, renameSync, statfsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { formatBytes } from "../../../common/sizes.ts";
import { type Manifest, versionFiles } from "../../nodes/image/manifest.ts";
import { removeVersions } from "../../nodes/image/removal.ts";
import { AppError } from "../../base/lib/errors.ts";
import { isImageName, isVersionName } from "../../state/model/image-reference.ts";
import { execa } from "../../base/os/execa.ts";
import { flush } from "../../base/os/files.ts";
import { run } from "../../base/os/processes.ts";

export type VersionName = Pick<Manifest, "name" | "version">;

const tar = ["-n", "19", "tar", "--numeric-owner", "--xattrs", "--xattrs-include=*"];

/** A copy leaves this much space free, because the database and etcd can be on the same disk. */
const reservedBytes = 1024 ** 3;

/** Files take up whole blocks, which the size in the manifest does not count. */
const blockOverhead = 1.2;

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
  const flags = [
    "--create",
    "--format=posix",
    "--one-file-system",
    "--blocking-factor=256",
    "--directory",
    directory,
    ".",
  ];
  const packing = execa("nice", [...tar, ...flags], {
    buffer: { stdout: false },
    stdin: "ignore",
    reject: false,
  });
  try {
    await pipeline(packing.stdout, output, { end: false });
    const { failed, stderr } = await packing;
    if (failed) throw new Error(`cannot read ${directory}: ${stderr.split("\n")[0]}`);
    if (!existsSync(manifest)) throw new Error(`${directory} was removed during the copy`);
    output.end();
  } catch (error) {
    packing.kill();
    output.destroy();
    throw error;
  }
}

export type Download = {
  /** The content of the version's manifest. */
  manifest: Buffer;
  open: () => Promise<Readable>;
  onProgress: (percent: number) => void;
  signal: AbortSignal;
};

/** Adds a version to the store in one step, once all of it is on the disk. It replaces another build with the same name. */
export async function receiveVersion(
  store: string,
  { manifest, open, onProgress, signal }: Download,
  draftName = ".copying",
): Promise<void> {
  const { name, version, bytes, squashfsBytes = 0 } = JSON.parse(manifest.toString()) as Manifest;
  const [draft, directory] = [join(store, draftName), join(store, name, version)];
  await rm(draft, { recursive: true, force: true });
  mkdirSync(join(store, name), { recursive: true, mode: 0o755 });
  checkSpace(store, (bytes + squashfsBytes) * blockOverhead + reservedBytes);
  try {
    mkdirSync(draft, { mode: 0o700 });
    await unpack(await open(), draft, signal, (received) =>
      onProgress(Math.min(99, Math.floor((100 * received) / (bytes + squashfsBytes)))),
    );
    if (!readFileSync(join(draft, versionFiles.manifest)).equals(manifest))
      throw new Error("the other head has a different build with this name");
    await run(["sync", "-f", draft]);
    signal.throwIfAborted();
    if (existsSync(directory)) await removeVersions(store, [{ name, version }]);
    renameSync(draft, directory);
    await flush(join(store, name));
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
}

async function unpack(
  input: Readable,
  directory: string,
  signal: AbortSignal,
  onBytes: (total: number) => void,
): Promise<void> {
  const flags = [
    "--extract",
    "--same-permissions",
    "--ignore-zeros",
    "--warning=no-timestamp",
    "--directory",
    directory,
  ];
  const unpacking = execa("nice", [...tar, ...flags], { reject: false, env: { LC_ALL: "C" } });
  let total = 0;
  const piped = pipeline(input, unpacking.stdin, { signal }).catch((error: Error) => error);
  input.on("data", (chunk: Buffer) => onBytes((total += chunk.length)));
  const [{ failed, stderr }, error] = await Promise.all([unpacking, piped]);
  // tar only warns if it cannot set an extended attribute, such as a program's capabilities.
  const complaint = stderr
    .split("\n")
    .find((line) => line !== "" && !/Unexpected EOF|Error is not recoverable/.test(line));
  if (complaint !== undefined) throw new Error(complaint);
  if (error !== undefined || failed)
    throw new Error(`the transfer was interrupted: ${error?.message ?? "the archive is incomplete"}`);
}

function checkSpace(store: string, neededBytes: number): void {
  const { bavail, bsize } = statfsSync(store);
  if (bavail * bsize >= neededBytes) return;
  throw new Error(
    `${store} has ${formatBytes(bavail * bsize)} free, but the copy needs ${formatBytes(neededBytes)}`,
  );
}
