import { statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import { monotonicClock } from "../../../base/lib/clock.ts";
import { act, type CommandText, define } from "../../define.ts";
import { createProgressReport } from "../../output/progress.ts";
import { checkOutput } from "../../output-file.ts";
import type { CliContext } from "../../run.ts";
import { referenceOf } from "../../../state/model/image.ts";
import { architectureFlag, type ArchitectureOption } from "./architecture-flag.ts";
import { findStored, imageStoreOf } from "./image-store.ts";

const text: CommandText = {
  summary: "write an image version to one file, for another head",
  description: `Writes an image version, with its kernel, initrd and root file, to one file that has a checksum. On another head, import-image verifies the file and adds the same version, without a network or a build.

The file is about twice as large as the version's root file, and only its owner can read it. It appears when it is complete; Ctrl-C cancels the export and removes the partial file. Requires root.`,
  examples: [
    ["sudo provision export-image debian-13", "write debian-13-VERSION-amd64.tar.zst to this directory"],
    ["sudo provision export-image gpu:canary /media/usb/gpu.tar.zst", "export a tag to a given file"],
  ],
  exitStatus: ["0  the file was written", "1  the export failed; no file was changed", "2  usage error"],
};

type Options = ArchitectureOption & { imageStore?: string; force?: boolean };

export function addExportImage(program: Command, context: CliContext): void {
  const command = define(program, "export-image", text)
    .argument("<image>", "NAME, NAME@VERSION or NAME:TAG")
    .argument("[file]", "file to write, or its directory (default: the current directory)")
    .option(
      "--architecture <name>",
      "amd64 or arm64, if the tag has both (default: the architecture of this machine)",
      architectureFlag,
    )
    .option("--image-store <directory>", "image store (default: imageStore in the configuration)")
    .option("--force", "overwrite an existing file");
  act<Options>(command, text, "changes", context, async (run, reference = "", target = ".") => {
    const { imageStore, architecture, force = false, dryRun = false } = run.options;
    const version = await findStored(imageStore ?? imageStoreOf(run), reference, architecture);
    const isDirectory = target.endsWith("/") || statSync(target, { throwIfNoEntry: false })?.isDirectory();
    const usualName = `${version.name}-${version.version}-${version.architecture}.tar.zst`;
    const file = resolve(isDirectory === true ? join(target, usualName) : target);
    const { checkExport, estimatedFileBytes, exportVersion } =
      await import("../../../nodes/image/transfer/export-file.ts");
    checkOutput(run, file, { inputs: [dirname(version.root)] });
    checkExport(version, file, force);
    const full = referenceOf(version);
    if (dryRun) {
      const bytes = estimatedFileBytes(version);
      run.print(
        { dryRun, version, file, bytes },
        () => `would export ${full} to ${file} (about ${formatBytes(bytes)})`,
      );
      return;
    }
    const report = createProgressReport(run.terminal, monotonicClock);
    const controls = { signal: context.interrupt(), onProgress: report.update };
    const bytes = await exportVersion(version, file, controls).finally(report.end);
    run.print({ dryRun, version, file, bytes }, () => `exported ${full} to ${file} (${formatBytes(bytes)})`);
  });
}
