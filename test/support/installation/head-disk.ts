import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { AppError } from "../../../server/base/lib/errors.ts";
import { type DebianRelease, withBaseRoot } from "../../../server/features/test-beds/vagrant/base-root.ts";
import { buildDisk, diskCache, type DiskFile } from "../../../server/features/test-beds/vagrant/disk.ts";
import { until } from "../general/until.ts";

export type BaseSystem = { release?: DebianRelease; packages: readonly string[] };
export type HeadDisk = BaseSystem & { files: readonly DiskFile[]; script: string };

const buildOptions = {
  cacheDirectory: diskCache,
  environment: process.env,
  signal: new AbortController().signal,
  onProgress: () => undefined,
};

/** Repeats a build that is refused because another test file uses the same cached base system. */
function whenCacheIsFree(build: () => Promise<void>): Promise<void> {
  const attempt = async (): Promise<boolean> => {
    try {
      await build();
      return true;
    } catch (error) {
      if (error instanceof AppError && error.code === "conflict") return false;
      throw error;
    }
  };
  return until("the cached base system is free", attempt, 1200);
}

/** Writes a bootable disk in the raw format, which debugfs can read. */
export async function writeHeadDisk(file: string, disk: HeadDisk): Promise<void> {
  const output = `${file}.qcow2`;
  await whenCacheIsFree(() => buildDisk({ ...buildOptions, ...disk, output, sizeGiB: 8 }));
  await execa("qemu-img", ["convert", "-O", "raw", output, file]);
  rmSync(output);
}

/** Downloads the files that apt needs to install `names` on the base system, whose machine has no route to a mirror. */
export function downloadPackages(
  base: BaseSystem,
  names: readonly string[],
  directory: string,
): Promise<void> {
  const download = async (root: string, workspace: string): Promise<void> => {
    const settings = {
      Dir: root,
      "Dir::State": workspace,
      "Dir::State::status": join(root, "var/lib/dpkg/status"),
      "Dir::Cache": workspace,
      "Dir::Cache::archives": directory,
      "Debug::NoLocking": "true",
      "APT::Install-Recommends": "false",
      "APT::Sandbox::User": "root",
      "Acquire::Languages": "none",
    };
    const file = join(workspace, "apt.conf");
    const lines = Object.entries(settings).map(([key, value]) => `${key} "${value}";\n`);
    writeFileSync(file, lines.join(""));
    for (const parent of [directory, join(workspace, "lists")])
      mkdirSync(join(parent, "partial"), { recursive: true });
    const run = execa({ env: { APT_CONFIG: file } });
    await run`apt-get update --error-on=any`;
    await run`apt-get install --yes --download-only ${names}`;
  };
  return whenCacheIsFree(() => withBaseRoot({ ...buildOptions, ...base }, download));
}
