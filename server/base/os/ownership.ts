// Decides which files in a directory are Provision's. The rules and their reasons are in docs/design/ownership.md.
import {
  closeSync,
  constants,
  lstatSync,
  mkdirSync,
  openSync,
  readlinkSync,
  readSync,
  realpathSync,
  rmdirSync,
  type Stats,
  statSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { AppError, orUndefined } from "../lib/errors.ts";
import { type OwnName, recordName } from "../lib/own-names.ts";
import { listOrEmpty, readIfExists, replaceFile } from "./files.ts";
import { mountPoints } from "./mounts.ts";

/** A directory in which Provision keeps files, possibly beside those of others. */
export type Area = {
  path: string;
  names: readonly OwnName[];
  /** Set if the area needs no record, because its names or contents identify Provision's files. */
  isSelfEvident?: boolean;
  /** Set if Provision changes the directory's mode, and therefore starts to use only an empty one. */
  isExclusive?: boolean;
  /** Set if a release without records may have used the directory. */
  isInherited?: boolean;
  /** Returns true for the relative paths that such a release would have listed. */
  wasListed?: (name: string, status: Stats) => boolean;
};

export type Survey = {
  /** Provision's files and trees. Those that identify the area are last, so that an interrupted removal can be repeated. */
  trees: string[];
  /** Provision's directories, innermost first. They may also contain foreign files. */
  directories: string[];
  /** Everything else, including the entries that are or contain a mount point. */
  foreign: string[];
};

/** `replaceFile` leaves such a file if the process is killed. */
const draftName = /^\.provision-[0-9a-f]{16}$/;

const statusOf = (path: string): Stats | undefined => orUndefined(() => lstatSync(path));

export function hasRecord(directory: string): boolean {
  return statusOf(join(directory, recordName))?.isFile() === true;
}

/** Returns the relative paths that a directory's record lists. */
export function listedPaths(directory: string): Set<string> {
  const text = hasRecord(directory) ? readIfExists(join(directory, recordName)) : undefined;
  return new Set(text?.split("\n").filter(Boolean));
}

/** A record without paths is an empty file, which can also be created on a full disk. */
export function writeRecord(directory: string, listed: Iterable<string>): void {
  replaceFile(join(directory, recordName), [...listed].map((name) => `${name}\n`).join(""), { mode: 0o644 });
}

function startsWith(file: string, text: RegExp): boolean {
  if (statusOf(file)?.isFile() !== true) return false;
  const descriptor = orUndefined(() => openSync(file, constants.O_RDONLY | constants.O_NONBLOCK));
  if (descriptor === undefined) return false;
  try {
    const start = Buffer.alloc(4096);
    return text.test(start.toString("latin1", 0, readSync(descriptor, start)));
  } finally {
    closeSync(descriptor);
  }
}

function fits({ contents, trees, link, text }: OwnName, path: string): boolean {
  const status = statusOf(path);
  if (status === undefined) return false;
  if (link !== undefined) return status.isSymbolicLink() && link.test(readlinkSync(path));
  if ((contents ?? trees) !== undefined) return status.isDirectory();
  return text === undefined ? status.isFile() || status.isSocket() : startsWith(path, text);
}

function ruleFor({ path, names }: Area, name: string): OwnName | undefined {
  const rules = [...names, { name: draftName, isCommonName: true } as const];
  return rules.find((rule) => rule.name.test(name) && fits(rule, join(path, name)));
}

/** Returns true if an entry shows that Provision has used a directory that has no record. */
function identifies(area: Area, name: string): boolean {
  const rule = ruleFor(area, name);
  if (rule === undefined) return false;
  const { proof, isCommonName = false } = rule;
  if (proof !== undefined && startsWith(join(area.path, name, proof.file ?? ""), proof.text)) return true;
  if (area.isInherited !== true) return false;
  return !isCommonName || (area.isExclusive === true && isPrivate(area.path));
}

export function isPrivate(path: string): boolean {
  return (statSync(path).mode & 0o077) === 0;
}

/** Returns true if the area's names are reserved for Provision. */
export function isClaimed(area: Area): boolean {
  if (area.isSelfEvident === true || hasRecord(area.path)) return true;
  return listOrEmpty(area.path).some((name) => identifies(area, name));
}

/** Returns the foreign files that keep Provision from using an area. */
export function foreignFilesIn(area: Area): string[] {
  const { path, names, isExclusive = false } = area;
  if (statusOf(path) !== undefined && orUndefined(() => statSync(path))?.isDirectory() !== true)
    return [path];
  if (isClaimed(area)) return [];
  const isNeeded = (name: string): boolean =>
    isExclusive ||
    name === recordName ||
    names.some((rule) => !rule.isListed && !rule.link && rule.name.test(name));
  return listOrEmpty(path)
    .filter((name) => name !== "lost+found" && !draftName.test(name) && isNeeded(name))
    .map((name) => join(path, name));
}

export const foreignFilesHint = "move the files away, or configure another directory";

export function describeForeignFiles(paths: readonly string[]): string {
  return `files that Provision did not create are in the way: ${namesOf(paths)}`;
}

/** Joins the first paths for a message. */
export function namesOf(paths: readonly string[]): string {
  const shown = paths.slice(0, 20);
  return shown.join(", ") + (paths.length > shown.length ? ` and ${paths.length - shown.length} more` : "");
}

/** @throws AppError("conflict") if there are any */
export function refuseForeignFiles(paths: readonly string[]): void {
  if (paths.length > 0)
    throw new AppError("conflict", describeForeignFiles(paths), { hint: foreignFilesHint });
}

/**
 * Creates an area and its record. Call it before the first write, so that a killed process leaves no unrecorded file.
 * @throws AppError("conflict") if foreign files are in the way
 */
export function claim(area: Area, mode = 0o700): void {
  if (hasRecord(area.path)) return;
  refuseForeignFiles(foreignFilesIn(area));
  mkdirSync(area.path, { recursive: true, mode });
  if (area.isSelfEvident === true) return;
  const { trees, directories } = survey(
    { ...area, names: area.names.filter(({ isListed }) => isListed) },
    [],
    isClaimed(area),
  );
  writeRecord(
    area.path,
    [...trees, ...directories].map((path) => path.slice(join(area.path, "/").length)),
  );
}

/** Adds relative paths to a record before they are created. @throws AppError("conflict") if one exists and is not listed */
export function claimPaths(directory: string, names: readonly string[]): void {
  const listed = listedPaths(directory);
  const added = names.filter((name) => !listed.has(name));
  refuseForeignFiles(added.map((name) => join(directory, name)).filter((path) => statusOf(path)));
  if (added.length > 0) writeRecord(directory, listed.union(new Set(added)));
}

/** Sorts the entries of an area, apart from its record. `spared` has further real paths that count like mount points. */
export function survey(area: Area, spared: readonly string[] = [], isOwn = isClaimed(area)): Survey {
  const found: Survey = { trees: [], directories: [], foreign: [] };
  if (listOrEmpty(area.path).length === 0) return found;
  const real = realpathSync(area.path);
  const barriers = [...mountPoints(), ...spared].filter((path) => path.startsWith(real));
  const listed = hasRecord(area.path) ? listedPaths(area.path) : undefined;
  const isListed = (name: string, status: Stats): boolean =>
    listed?.has(name) ?? area.wasListed?.(name, status) ?? false;

  const kindOf = (rule: OwnName, name: string, inner: string): keyof Survey => {
    const [status, place] = [statusOf(join(area.path, name)), join(real, name)];
    if (status === undefined || name.includes("\n") || barriers.includes(place)) return "foreign";
    if (inner === "" && status.isDirectory()) return "directories";
    if (!status.isDirectory() && draftName.test(basename(name))) return "trees";
    if (rule.trees?.test(inner) === true)
      return barriers.some((path) => path.startsWith(`${place}/`)) ? "foreign" : "trees";
    const isNamed = inner === "" ? !rule.isListed : rule.contents?.test(inner) === true;
    if (!isNamed && !(rule.isListed && isListed(name, status))) return "foreign";
    return status.isDirectory() ? "directories" : "trees";
  };
  const visit = (rule: OwnName | undefined, entry: string, inner = ""): void => {
    const name = join(entry, inner);
    const kind = rule === undefined ? "foreign" : kindOf(rule, name, inner);
    if (kind === "directories")
      for (const child of listOrEmpty(join(area.path, name))) visit(rule, entry, join(inner, child));
    found[kind].push(join(area.path, name));
  };

  const entries = listOrEmpty(area.path).filter((name) => name !== recordName || listed === undefined);
  const { first = [], last = [] } = Object.groupBy(entries, (name) =>
    identifies(area, name) ? "last" : "first",
  );
  for (const name of [...first, ...last]) visit(isOwn ? ruleFor(area, name) : undefined, name);
  return found;
}

/** Removes what a survey has found in the directory `within`. It blocks, so the files must be few. */
export function removeFound(within: string, { trees, directories }: Survey): void {
  for (const tree of trees) removeTreeSync(tree, { within });
  for (const directory of directories) orUndefined(() => rmdirSync(directory));
}

/** Removes Provision's files from an area, and the area itself if that leaves it empty. Returns the foreign files that stay. */
export function release(area: Area): string[] {
  if (!isClaimed(area)) return [];
  const found = survey(area);
  removeFound(area.path, found);
  if (found.foreign.length === 0) {
    removeTreeSync(join(area.path, recordName));
    orUndefined(() => rmdirSync(area.path));
  } else if (area.isSelfEvident !== true) forgetMissing(area.path);
  return found.foreign;
}

/** Drops the removed paths from a record, because a later file with such a name would be foreign. */
export function forgetMissing(directory: string): void {
  writeRecord(
    directory,
    [...listedPaths(directory)].filter((name) => statusOf(join(directory, name))),
  );
}

/** Sorts one entry of Provision's, and what is in it, by a rule. */
export function surveyEntry(path: string, rule: Omit<OwnName, "name">): Survey {
  const name = new RegExp(`^${RegExp.escape(basename(path))}$`);
  const found = survey({ path: dirname(path), names: [{ ...rule, name }], isSelfEvident: true });
  const inEntry = (paths: string[]): string[] =>
    paths.filter((each) => `${each}/`.startsWith(join(path, "/")));
  return {
    trees: inEntry(found.trees),
    directories: inEntry(found.directories),
    foreign: inEntry(found.foreign),
  };
}
