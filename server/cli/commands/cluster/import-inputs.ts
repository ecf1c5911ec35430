import { accessSync, constants, readdirSync, readFileSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { naturalOrder } from "../../../../common/natural-order.ts";
import type { Workbook } from "../../../admin/import/import-files.ts";
import { type FileSystem, isBackupName, type Source } from "../../../admin/import/includes.ts";
import { decodeText } from "../../../base/lib/decode-text.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import { usageError } from "../../output/problem.ts";
import { inputName, readInputFile } from "../../text-file.ts";

/** The files of this machine, for includes. Devices and pipes count as unreadable, because reading them might never end. */
export const localFiles: FileSystem = {
  inspect: (path) => {
    try {
      accessSync(path, constants.R_OK);
      const stats = statSync(path);
      return stats.isDirectory() ? readdirSync(path).sort() : stats.isFile() ? stats.size : undefined;
    } catch {
      return undefined;
    }
  },
  read: (path) => readFileSync(path),
};

/** Reads the files named on the command line. A directory stands for the files in it. @throws AppError */
export async function readInputs(
  names: readonly string[],
  sheet: string | undefined,
): Promise<(Source | Workbook)[]> {
  const inputs: (Source | Workbook)[] = [];
  let total = 0;
  for (const file of new Set(names.flatMap(filesIn))) {
    const [name, bytes] = [inputName(file), await readInputFile(file)];
    total += bytes.length;
    if (total > limits.inputFileBytes)
      throw new AppError(
        "invalid",
        `the total size of the files ${exceedsLimit(limits.inputFileBytes, "bytes")}`,
      );
    if (bytes.toString("latin1", 0, 4) === "PK\u0003\u0004") {
      const { readWorkbook } = await import("../../../admin/import/workbook.ts");
      inputs.push({ name, sheets: await readWorkbook(bytes, name, sheet) });
    } else inputs.push({ name, path: resolve(file), text: decodeText(bytes, name, { exact: false }) });
  }
  if (sheet !== undefined && inputs.every((input) => "text" in input))
    throw usageError("--sheet", "none of the files is a workbook");
  return inputs;
}

/** Returns the subdirectories of the directories that are named on the command line. */
export function subdirectoriesOf(names: readonly string[]): Omit<Source, "text">[] {
  return names
    .flatMap((name) => entriesOf(name) ?? [])
    .filter(isDirectory)
    .map((name) => ({ name, path: resolve(name) }));
}

function filesIn(name: string): string[] {
  return entriesOf(name)?.filter((path) => !isDirectory(path)) ?? [name];
}

function entriesOf(name: string): string[] | undefined {
  const found = name === "-" ? undefined : localFiles.inspect(name);
  if (typeof found !== "object") return undefined;
  return found
    .filter((each) => !isBackupName(each))
    .sort(naturalOrder)
    .map((each) => join(name, each));
}

function isDirectory(path: string): boolean {
  return typeof localFiles.inspect(path) === "object";
}
