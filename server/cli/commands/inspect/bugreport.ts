import { existsSync, lstatSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import { type Column, renderTable } from "../../../../common/table.ts";
import type { ArchiveListing } from "../../../admin/bug-report/archive.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { replaceFile } from "../../../base/os/files.ts";
import { act, collectList, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import { checkOutput } from "../../output-file.ts";
import type { CliContext } from "../../run.ts";
import type { ReportOptions } from "./bug-report-parts.ts";

const text: CommandText = {
  summary: "write an archive for a bug report, without secrets",
  description: `Writes a ZIP file with versions, the configuration, the inventory, the output of doctor and why, and the logs of the head and of nodes. It lists the contents, and sends nothing anywhere. It works whether or not the head is running, and lists what it could not read.

Passwords, keys, tokens, the contents of files, and the values of variables and of uncommon kernel arguments are removed, also where a log quotes them. Names, addresses and serial numbers remain, and a log can hold a secret that the head does not know. Read the files before you publish them.

It needs root, because it reads the head's secrets to search for them. If the database is damaged, it omits the logs.`,
  examples: [
    ["sudo provision bugreport", "write an archive into the current directory"],
    ["sudo provision bugreport --nodes n003 --bmc n003", "report on one node, with the responses of its BMC"],
    ["sudo provision bugreport report.zip --switch sw1", "add the tables of a switch"],
  ],
  exitStatus: [
    "0  the archive was written",
    "1  it was not written, or it lacks something that an option has requested",
    "2  usage error or invalid value",
  ],
};

const columns: readonly Column<ArchiveListing["files"][number]>[] = [
  { title: "FILE", value: ({ name }) => name },
  { title: "SIZE", value: ({ bytes }) => formatBytes(bytes), align: "right" },
  { title: "CONTENT", value: ({ description }) => description },
];

export function addBugReport(program: Command, context: CliContext): void {
  const command = define(program, "bugreport", text)
    .argument("[destination]", "file or directory (default: the current directory)")
    .option(
      "--nodes <range>",
      "nodes to report on in detail (default: those that are not up or have a problem)",
    )
    .option("--bmc <range>", "add what the BMCs of these nodes respond")
    .option("--switch <names>", "add what these switches respond by SNMP", collectList);
  act<ReportOptions>(command, text, "changes", context, async (run, destination = ".") => {
    const { dryRun = false } = run.options;
    const name = `provision-report-${new Date().toISOString().replaceAll(/[-:]|\..*/g, "")}`;
    const file = targetFile(destination, `${name}.zip`);
    checkOutput(run, file);
    const { collectReport } = await import("./bug-report-parts.ts");
    const { archive, hasRequested } = await collectReport(run);
    if (!dryRun) write(file, archive.zip(name));
    const listing = archive.listing();
    run.print({ file, dryRun, ...listing }, () =>
      [
        renderTable(columns, listing.files, run.terminal),
        ...listing.omitted.map((part) => `not included: ${part.name}: ${part.reason}`),
        dryRun ? `would write ${file}` : `wrote ${file}; nothing was sent. Read it before you publish it`,
      ].join("\n"),
    );
    return hasRequested ? 0 : 1;
  });
}

function targetFile(destination: string, defaultName: string): string {
  if (destination === "" || destination === "-")
    throw usageError("destination", "expected a file or a directory");
  const path = resolve(destination);
  const isDirectory = destination.endsWith("/") || statSync(path, { throwIfNoEntry: false })?.isDirectory();
  const file = isDirectory === true ? join(path, defaultName) : path;
  if (!existsSync(dirname(file)))
    throw new AppError("not-found", `the directory ${dirname(file)} does not exist`);
  checkIsFree(file);
  return file;
}

function checkIsFree(file: string): void {
  if (lstatSync(file, { throwIfNoEntry: false }) !== undefined)
    throw new AppError("conflict", `${file} already exists`, { hint: "choose another name" });
}

/** A full disk or a signal must not leave a part of an archive under its name. */
function write(file: string, bytes: Uint8Array): void {
  checkIsFree(file);
  try {
    replaceFile(file, bytes, { mode: 0o600 });
  } catch (error) {
    throw new AppError("environment", `cannot write ${file}: ${messageOf(error)}`, { cause: error });
  }
}
