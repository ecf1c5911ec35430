// A version's directory as a tar stream. It keeps owners, hard links, devices and extended attributes.
import { existsSync } from "node:fs";
import path from "node:path";
import type { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { execa } from "../../../base/os/execa.ts";
import { type Manifest, versionFiles } from "../manifest.ts";
import { closeArchives } from "../archive-modes.ts";

/** SELinux labels belong to the policy of one head, so they are not copied. */
const tar = [
  ["-n", "19", "tar", "--numeric-owner"],
  ["--xattrs", "--xattrs-include=*", "--xattrs-exclude=security.selinux"],
].flat();

/** Returns the space that a version takes in a store. Files take up whole blocks, which the sizes in the manifest do not count. */
export function storedBytes({ bytes, squashfsBytes = 0 }: Pick<Manifest, "bytes" | "squashfsBytes">): number {
  return (bytes + squashfsBytes) * 1.2;
}

/** Writes the version in `directory` to `output`. A failure destroys `output`, so that the reader does not take a part for the whole. */
export async function packVersion(directory: string, output: Writable): Promise<void> {
  const flags = [
    "--create",
    "--format=posix",
    // With these two options, the same version always gives the same bytes.
    "--sort=name",
    "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime",
    // A version never changes, but tar reports a new hard link to one of its files as a change, and exits with 1.
    "--warning=no-file-changed",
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
    env: { LC_ALL: "C" },
  });
  try {
    await pipeline(packing.stdout, output, { end: false });
    const { failed, exitCode, stderr } = await packing;
    if (failed && (exitCode !== 1 || stderr !== ""))
      throw new Error(`cannot read ${directory}: ${stderr.split("\n")[0]}`);
    if (!existsSync(path.join(directory, versionFiles.manifest)))
      throw new Error(`${directory} was removed during the copy`);
    output.end();
  } catch (error) {
    packing.kill();
    output.destroy();
    throw error;
  }
}

/** Unpacks what `packVersion` has written into an empty directory. */
export async function unpackVersion(
  input: Readable,
  directory: string,
  signal: AbortSignal,
  onBytes: (total: number) => void,
): Promise<void> {
  const flags = [
    "--extract",
    "--same-owner",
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
  closeArchives(directory);
}
