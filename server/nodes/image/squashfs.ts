import { writeFileSync } from "node:fs";
import path from "node:path";
import { scratchDirectory } from "../../../common/remove-tree.ts";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { notInstalled } from "../../base/os/system-packages.ts";
import { lastWords } from "./failure.ts";

export type SquashfsJob = {
  /** A sealed tree. */
  root: string;
  file: string;
  /** Relative paths of the files to store first, in this order. Small files share blocks, so a node that reads these fetches fewer others. */
  first: readonly string[];
  /** The time of the file system itself. It is fixed so that the same tree gives the same bytes. */
  epochSeconds: number;
  /** False for a kernel that cannot read zstd, such as that of Enterprise Linux 8. */
  zstd: boolean;
  signal: AbortSignal;
  environment: Readonly<Record<string, string | undefined>>;
};

/** Nodes may hold the squashfs in memory, so it omits what they have already loaded: kernel, initrd and CPU microcode. */
export const leftOut = [
  "boot/vmlinuz",
  "boot/initrd.img",
  "boot/initrd-common.img",
  "usr/lib/firmware/intel-ucode",
  "usr/lib/firmware/amd-ucode",
];

/** The limit of a priority in a sort file. Other files have priority 0. */
const highestPriority = 32_767;

/** Packs the tree into a squashfs (mksquashfs(1)). */
export async function packSquashfs(job: SquashfsJob): Promise<void> {
  const { PATH } = job.environment;
  using scratch = scratchDirectory(`${job.file}.`);
  const sortFile = path.join(scratch.path, "order");
  const order = job.first
    .slice(0, highestPriority)
    .map((name, index) => `${name} ${highestPriority - index}\n`);
  writeFileSync(sortFile, order.join(""));
  // The file is private from its first byte, because mksquashfs keeps the mode of an existing one.
  writeFileSync(job.file, "", { mode: 0o600 });
  const options = [
    "-sort",
    sortFile,
    ...(job.zstd ? ["-comp", "zstd", "-Xcompression-level", "6"] : ["-comp", "gzip"]),
    "-b",
    "128K",
    "-noappend",
    // By default, a file that cannot be read becomes an empty one, and the exit status is 0.
    "-exit-on-error",
    // Without this option, -e also leaves out all hard links to a file.
    "-wildcards",
    "-no-progress",
    "-quiet",
    "-mkfs-time",
    String(job.epochSeconds),
  ];
  const result = await execa("mksquashfs", [job.root, job.file, ...options, "-e", ...leftOut], {
    all: true,
    reject: false,
    stdin: "ignore",
    cancelSignal: job.signal,
    // SOURCE_DATE_EPOCH and -mkfs-time exclude one another.
    extendEnv: false,
    env: { LC_ALL: "C.UTF-8", ...(PATH === undefined ? {} : { PATH }) },
  });
  job.signal.throwIfAborted();
  if (errnoOf(result.cause) === "ENOENT") throw notInstalled("mksquashfs", "squashfs-tools");
  if (result.failed) {
    const words = lastWords(result.all.split("\n")).map((line) => `  ${line}`);
    throw new AppError(
      "environment",
      ["mksquashfs failed to pack the root file system:", ...words].join("\n"),
    );
  }
}
