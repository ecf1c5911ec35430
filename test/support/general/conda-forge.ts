import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { execa } from "execa";

/** `path` is below the channel's address. */
export type CondaPackage = { path: string; sha256: string };

const channel = "https://conda.anaconda.org/conda-forge";
const cache = join(import.meta.dirname, "../../../node_modules/.cache/conda-forge");

/** Unpacks a package of conda-forge into a directory. The download is verified and cached. */
export async function unpackCondaPackage(wanted: CondaPackage, directory: string): Promise<void> {
  const file = await download(wanted);
  mkdirSync(directory, { recursive: true });
  if (!file.endsWith(".conda")) await execa("tar", ["-xf", file, "-C", directory]);
  else
    await execa("unzip", ["-p", file, "pkg-*"], { buffer: false }).pipe("tar", [
      "--zstd",
      "-x",
      "-C",
      directory,
    ]);
}

async function download({ path, sha256 }: CondaPackage): Promise<string> {
  const file = join(cache, basename(path));
  if (existsSync(file) && digestOf(file) === sha256) return file;
  const [url, partial] = [`${channel}/${path}`, `${file}.${process.pid}`];
  mkdirSync(cache, { recursive: true });
  const { failed, stderr } = await execa("curl", ["-fsSL", "--max-time", "600", "-o", partial, url], {
    reject: false,
  });
  if (failed || digestOf(partial) !== sha256) {
    rmSync(partial, { force: true });
    throw new Error(
      `cannot download ${url}: ${failed ? stderr : "wrong checksum"}; you can copy the file to ${cache}`,
    );
  }
  renameSync(partial, file);
  return file;
}

function digestOf(file: string): string {
  return createHash("sha256").update(readFileSync(file)).digest("hex");
}
