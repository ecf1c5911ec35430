import { chmodSync, existsSync, lstatSync, mkdirSync, mkdtempSync, readFileSync, statSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { stateArea } from "../head-areas.ts";
import { type Area, claim, foreignFilesIn } from "../../../base/os/ownership.ts";
import { orUndefined } from "../../../base/lib/errors.ts";
import { replaceFile } from "../../../base/os/files.ts";
import {
  type HeadPaths,
  isCopied,
  recordedDirectories,
  type SitePlaces,
  stateFileAt,
} from "../head-files.ts";
import { ancestorsOf } from "./collect.ts";
import type { StoredFile } from "./contents.ts";

type Placed = StoredFile & { path: string };

export type FilePlan = {
  /** The files and directories that this machine lacks. */
  missing: Placed[];
  /** The files whose path holds something else, or lies behind a link. They are not touched. */
  differing: Placed[];
  /** The names of the files for which the configuration and the inventory have no place. They are never written. */
  refused: string[];
  /** The modes that the directories in and above the places had, by path. */
  directoryModes: ReadonlyMap<string, number>;
};

/** Decides where each file of a backup goes. The paths come from the table of the head's files, never from the backup alone. */
export function planFiles(files: readonly StoredFile[], paths: HeadPaths, places: SitePlaces): FilePlan {
  const directoryModes = new Map<string, number>();
  const plan: FilePlan = { missing: [], differing: [], refused: [], directoryModes };
  const taken = new Set<string>();
  for (const file of files) {
    // The image store decides where these go.
    if (file.place === "recipe") continue;
    if (file.place === "parent") {
      directoryModes.set(file.name, file.mode);
      continue;
    }
    const location = locate(file, paths, places);
    if (location === undefined) {
      if (file.content !== undefined) plan.refused.push(file.name);
      continue;
    }
    const { base, path } = location;
    if (taken.has(path)) continue;
    taken.add(path);
    if (file.content === undefined) directoryModes.set(path, file.mode);
    const isBlocked = areasOf({ ...file, path }).some((area) => foreignFilesIn(area).length > 0);
    if (!isBlocked && isFree(base, path)) plan.missing.push({ ...file, path });
    else if (file.content !== undefined && !hasContent(path, file.content))
      plan.differing.push({ ...file, path });
  }
  return plan;
}

function locate(
  { place, name, content }: StoredFile,
  { file, stateDirectory }: HeadPaths,
  { configDirectory, templates, tlsFiles }: SitePlaces,
): { base: string; path: string } | undefined {
  if (place === "configuration" || place === "tls") {
    const path = place === "tls" ? tlsFiles.find((each) => resolve(each) === name) : file;
    return path === undefined || content === undefined
      ? undefined
      : { base: dirname(resolve(path)), path: resolve(path) };
  }
  const base = new Map([
    ["site", configDirectory],
    ["template", templates],
    ["state", stateDirectory],
  ]).get(place);
  const isPlain = name.split("/").every((part) => !["", ".", ".."].includes(part) && !part.includes("\0"));
  if (base === undefined || !(isPlain || (name === "" && content === undefined))) return undefined;
  if (place === "template" && content !== undefined && !name.endsWith(".hbs")) return undefined;
  const path = resolve(base, name);
  const entry = stateFileAt(stateDirectory, path);
  const isAllowed = place === "state" ? entry !== undefined && isCopied(entry) : entry === undefined;
  return isAllowed ? { base: resolve(base), path } : undefined;
}

/** Returns the subdirectory of the state directory that needs a record before the file is written, if there is one. */
function areasOf({ place, name, path }: Placed): Area[] {
  const kind = basename(dirname(name));
  return place === "state" && recordedDirectories.includes(kind) ? [stateArea(dirname(path), kind)] : [];
}

/** Returns true if nothing is at `path`, and creating it would follow no link below `base`. */
function isFree(base: string, path: string): boolean {
  for (const directory of ancestorsOf(path)) {
    const own = lstatSync(directory, { throwIfNoEntry: false });
    if (own === undefined) return true;
    const mayBeLink = directory.length <= base.length;
    if (!(mayBeLink ? orUndefined(() => statSync(directory)) : own)?.isDirectory()) return false;
  }
  return lstatSync(path, { throwIfNoEntry: false }) === undefined;
}

function hasContent(path: string, content: Uint8Array): boolean {
  const status = orUndefined(() => statSync(path));
  return status?.isFile() === true && status.size === content.length && readFileSync(path).equals(content);
}

/** Creates the missing files and directories. The configuration file is last, so that its presence marks a complete restore. */
export function createMissing(
  { missing, directoryModes }: Pick<FilePlan, "missing" | "directoryModes">,
  beforeConfiguration: () => void,
): void {
  const isConfiguration = ({ place }: Placed): number => Number(place === "configuration");
  for (const file of missing.toSorted((one, other) => isConfiguration(one) - isConfiguration(other))) {
    const { path, mode, content } = file;
    for (const directory of [...ancestorsOf(path), ...(content === undefined ? [path] : [])]) {
      if (existsSync(directory)) continue;
      mkdirSync(directory, { mode: 0o700 });
      setMode(directory, directoryModes.get(directory) ?? 0o755);
    }
    for (const area of areasOf(file)) claim(area);
    if (file.place === "configuration") beforeConfiguration();
    if (content === undefined) continue;
    replaceFile(path, content, { mode: mode & (losesProtection(path, directoryModes) ? 0o700 : 0o777) });
  }
}

/** Gives directories that the restore of the database has created the modes that they had in the backup. */
export function restoreModes({ directoryModes }: FilePlan, created: readonly string[]): void {
  for (const [directory, mode] of directoryModes) if (created.includes(directory)) setMode(directory, mode);
}

function setMode(directory: string, mode: number): void {
  chmodSync(directory, (mode & 0o1777) | 0o700);
}

/** Returns true if other users can enter a directory above `path` that was private in the backup. */
function losesProtection(path: string, directoryModes: FilePlan["directoryModes"]): boolean {
  const isPrivate = (mode: number): boolean => (mode & 0o001) === 0;
  return ancestorsOf(path).some(
    (directory) => isPrivate(directoryModes.get(directory) ?? 0o755) && !isPrivate(statSync(directory).mode),
  );
}

/** Writes the backup's versions of the differing files below a new private directory, and returns that directory. */
export function setAside(
  { differing }: Pick<FilePlan, "differing">,
  stateDirectory: string,
  nowMs: number,
): string | undefined {
  if (differing.length === 0) return undefined;
  const time = new Date(nowMs).toISOString().replaceAll(/[:.]/g, "-");
  const directory = mkdtempSync(join(stateDirectory, `restored-${time}-`));
  for (const { path, mode, content = "" } of differing) {
    const copy = join(directory, relative("/", path));
    mkdirSync(dirname(copy), { recursive: true });
    replaceFile(copy, content, { mode: mode & 0o777 });
  }
  return directory;
}
