import { isUtf8 } from "node:buffer";
import { accessSync, constants, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { naturalOrder } from "../../../../common/natural-order.ts";
import { detectFormat } from "../detect.ts";
import type { Workbook } from "../import-files.ts";
import { type FileSystem, isBackupName, type Source } from "../includes.ts";
import { decodeLeniently, undecodable } from "../../../base/lib/decode-text.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import { usageError } from "../../../cli/output/errors.ts";
import { inputName, readInputFile } from "../../../cli/text-file.ts";

/** Devices and pipes count as unreadable, because reading them might never end. */
const inspect: FileSystem["inspect"] = (path) => {
  try {
    accessSync(path, constants.R_OK);
    const stats = statSync(path);
    return stats.isDirectory() ? readdirSync(path).sort() : stats.isFile() ? stats.size : undefined;
  } catch {
    return undefined;
  }
};

/** The files of this machine, and the decoder for all text of one import. */
export type LocalFiles = FileSystem & { decode: (bytes: Buffer, name: string) => string };

/** `named` is the encoding that the user has named. */
export function localFiles(named = "utf-8"): LocalFiles {
  const namesUtf16 = new TextDecoder(named).encoding.startsWith("utf-16");
  let failed: string | undefined;
  const decode = (bytes: Buffer, name: string): string => {
    // One name must not garble the other files of a command. Null bytes are valid in UTF-8, but only UTF-16 has them in a text.
    const isWide = bytes.includes(0);
    const isPlain = !isWide && isUtf8(bytes);
    const encoding = isPlain || isWide !== namesUtf16 ? "utf-8" : named;
    const text = decodeLeniently(bytes, name, encoding);
    if (!isPlain && text.includes(undecodable)) failed = encoding;
    return text;
  };
  return { inspect, decode, read: (path) => decode(readFileSync(path), path), failedEncoding: () => failed };
}

/** An .xls workbook is a compound file ([MS-CFB] 2.2), and so is an encrypted .xlsx workbook. */
const compoundFileSignature = "d0cf11e0a1b11ae1";

/** Reads the files named on the command line. A directory stands for the files in it. @throws AppError */
export async function readInputs(
  names: readonly string[],
  sheet: string | undefined,
  files: LocalFiles,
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
    if (bytes.toString("hex", 0, 8) === compoundFileSignature)
      throw new AppError("invalid", `${name} is an .xls workbook, or one with a password`, {
        hint: "save it as .xlsx without a password, or as CSV",
      });
    if (bytes.toString("latin1", 0, 4) === "PK\u0003\u0004") {
      const { readWorkbook } = await import("../workbook.ts");
      inputs.push({ name, sheets: await readWorkbook(bytes, name, sheet) });
    } else inputs.push({ name, path: resolve(file), text: files.decode(bytes, name) });
  }
  if (sheet !== undefined && inputs.every((input) => "text" in input))
    throw usageError("--sheet", "none of the files is a workbook");
  const named = new Map(inputs.flatMap((input) => ("text" in input ? [[input.path, input] as const] : [])));
  for (const directory of names.filter((name) => mayBeInventory(name, named)))
    for (const source of nestedInventories(directory, limits.inputFileBytes - total, files)) {
      const known = named.get(source.path);
      if (known === undefined) {
        inputs.push(source);
        named.set(source.path, source);
        total += source.text.length;
      } else known.inventories = [resolve(directory), ...(known.inventories ?? [dirname(known.path)])];
    }
  return inputs;
}

/** Returns true for a directory that has files of Ansible at its top, or no file of any other format. */
function mayBeInventory(name: string, sources: ReadonlyMap<string, Source>): boolean {
  const entries = entriesOf(name) ?? [];
  if (!entries.some(isDirectory)) return false;
  const found = entries.flatMap((path) =>
    /(?:^|\/)(?:group|host)_vars$/.test(path)
      ? "ansible"
      : (detectFormat(sources.get(resolve(path))?.text ?? "")?.format ?? []),
  );
  return found.length === 0 || found.includes("ansible");
}

/** Matches the names that Ansible skips when it searches a directory for hosts. */
const notInventory =
  /(?:^|\/)(?:group_vars|host_vars|vars_plugins)$|\.(?:orig|bak|swp|cfg|retry|py[co]|rpm|md|txt|rst)$/;

/** Finds the Ansible inventories in the subdirectories of a directory. The import reports the files that are left as lost. */
function nestedInventories(directory: string, mostBytes: number, files: FileSystem): Source[] {
  const visited = new Set([realpathSync(directory)]);
  let bytes = 0;
  const visit = (name: string): Source[] => {
    const found = notInventory.test(name) || bytes > mostBytes ? undefined : inspect(name);
    if (found === undefined || visited.has(realpathSync(name))) return [];
    visited.add(realpathSync(name));
    if (typeof found === "object") return (entriesOf(name) ?? []).flatMap(visit);
    bytes += found;
    const text = bytes > mostBytes ? "" : readTextOrEmpty(name, files);
    return detectFormat(text)?.format === "ansible"
      ? [{ name, path: resolve(name), text, inventories: [resolve(directory)] }]
      : [];
  };
  return subdirectoriesOf([directory]).flatMap(({ name }) => visit(name));
}

/** Returns no text for a binary file. */
function readTextOrEmpty(name: string, files: FileSystem): string {
  try {
    return files.read(name);
  } catch (error) {
    if (error instanceof AppError) return "";
    throw error;
  }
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
  const found = name === "-" ? undefined : inspect(name);
  if (typeof found !== "object") return undefined;
  return found
    .filter((each) => !isBackupName(each))
    .sort(naturalOrder)
    .map((each) => join(name, each));
}

function isDirectory(path: string): boolean {
  return typeof inspect(path) === "object";
}
