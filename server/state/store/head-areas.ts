// Applies the rules of ownership to the table of the head's files.
import { existsSync, lstatSync, mkdirSync, readlinkSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { backupNames } from "./backups/directory.ts";
import { orUndefined } from "../../base/lib/errors.ts";
import {
  type Area,
  claim,
  hasRecord,
  isClaimed,
  isPrivate,
  foreignFilesIn,
  refuseForeignFiles,
  survey,
  writeRecord,
} from "../../base/os/ownership.ts";
import {
  type HeadPaths,
  programsLink,
  recordedDirectories,
  runtimeFiles,
  slurmRuntimeFiles,
  stateFiles,
} from "./head-files.ts";
import { backupDirectory, databaseFile } from "./state-files.ts";

export const stateSubdirectories: readonly string[] = [
  ...new Set(stateFiles.map(({ directory }) => directory)),
].filter(Boolean);

/** Returns the state directory itself as an area. */
export function stateRoot(path: string): Area {
  return { path, names: stateFiles.filter(({ directory }) => directory === ""), isInherited: true };
}

/** Returns a subdirectory of the state directory as an area. `kind` is its name in the table. */
export function stateArea(
  path: string,
  kind = basename(path),
  nodeNames: ReadonlySet<string> = new Set(),
): Area {
  return {
    path,
    names: stateFiles.filter(({ directory }) => directory === kind),
    isSelfEvident: !recordedDirectories.includes(kind),
    isExclusive: kind === "slurm",
    isInherited: !hasRecord(dirname(path)),
    // Releases without records emptied the controller's /etc at each start, and kept their console logs private.
    wasListed: (name, { mode }) =>
      kind === "slurm" ||
      nodeNames.has(name.replace(/\.log(?:\.1)?$/, "")) ||
      ((mode & 0o077) === 0 && isPrivate(path)),
  };
}

export function slurmRuntimeArea(path: string): Area {
  return { path, names: slurmRuntimeFiles, isExclusive: true };
}

function subareas(stateDirectory: string, nodeNames?: ReadonlySet<string>): Area[] {
  return stateSubdirectories.map((name) => stateArea(join(stateDirectory, name), name, nodeNames));
}

/** Returns true if a head or a witness has used the directory. */
export function isUsedState(stateDirectory: string): boolean {
  return (
    hasRecord(stateDirectory) ||
    existsSync(databaseFile(stateDirectory)) ||
    (orUndefined(() => backupNames(backupDirectory(stateDirectory))) ?? []).length > 0 ||
    isClaimed({ ...stateArea(join(stateDirectory, "heads")), isInherited: false })
  );
}

/** Returns the foreign files that keep a head from starting to use a state directory. Their names would later count as Provision's. */
export function foreignFilesForNewState(stateDirectory: string): string[] {
  if (isUsedState(stateDirectory)) return [];
  const unrecorded = subareas(stateDirectory).filter((area) => area.isSelfEvident);
  return [
    ...foreignFilesIn({ ...stateRoot(stateDirectory), isInherited: false }),
    ...unrecorded.flatMap((area) => survey(area).trees),
  ];
}

/**
 * Records a state directory that no head has used. The record lists the subdirectories that do not exist yet, which a purge may remove.
 * @throws AppError("conflict") if foreign files are in the way
 */
export function claimNewState(stateDirectory: string, mode = 0o711): void {
  if (isUsedState(stateDirectory)) return;
  refuseForeignFiles(foreignFilesForNewState(stateDirectory));
  mkdirSync(stateDirectory, { recursive: true, mode });
  writeRecord(
    stateDirectory,
    stateSubdirectories.filter((name) => !existsSync(join(stateDirectory, name))),
  );
}

/** Records the files of a release without records. The state directory is last, so that an interrupted run is repeated. */
export function adoptState(stateDirectory: string, nodes: () => readonly { name: string }[]): void {
  if (hasRecord(stateDirectory)) return;
  const areas = subareas(stateDirectory, new Set(nodes().map(({ name }) => name)));
  for (const area of areas) if (existsSync(area.path) && holdsOwnFiles(area)) claim(area);
  const own = areas.filter((area) => !existsSync(area.path) || holdsOwnFiles(area) || isPrivate(area.path));
  writeRecord(
    stateDirectory,
    own.map(({ path }) => basename(path)),
  );
}

function holdsOwnFiles(area: Area): boolean {
  const { trees, directories } = survey(area);
  return trees.length + directories.length > 0;
}

/** Returns true if a path is the link to a head's programs. They may be gone, or those of an earlier state directory. */
export function isProgramsLink(path: string): boolean {
  const target = orUndefined(() => readlinkSync(path));
  return target !== undefined && basename(target) === "native" && (!existsSync(path) || holdsPrograms(path));
}

function holdsPrograms(path: string): boolean {
  return isClaimed({ ...stateArea(path), isInherited: true });
}

/** Returns the foreign files that have the names of the agent's socket or of the link to its programs. */
export function foreignFilesForAgent(paths: Pick<HeadPaths, "socket" | "stateDirectory">): string[] {
  const link = programsLink(paths);
  const status = orUndefined(() => lstatSync(link));
  const isInState =
    existsSync(link) &&
    realpathSync(link) === orUndefined(() => realpathSync(join(paths.stateDirectory, "native")));
  const isOwn =
    status === undefined || isInState || (status.isDirectory() ? holdsPrograms(link) : isProgramsLink(link));
  return [
    ...runtimeFiles.sockets.flatMap((name) => foreignFilesForSocket(join(dirname(paths.socket), name))),
    ...(isOwn ? [] : [link]),
  ];
}

export function foreignFilesForSocket(path: string): string[] {
  return orUndefined(() => lstatSync(path))?.isSocket() === false ? [path] : [];
}

/** Returns the foreign files that keep the head, or one of its features, from starting. */
export function foreignFilesForHead(paths: Pick<HeadPaths, "socket" | "stateDirectory">): string[] {
  const { stateDirectory, socket } = paths;
  const isInherited = isUsedState(stateDirectory) && !hasRecord(stateDirectory);
  const found = [
    ...foreignFilesForNewState(stateDirectory),
    ...subareas(stateDirectory).flatMap((area) => foreignFilesIn({ ...area, isInherited })),
    ...foreignFilesIn(slurmRuntimeArea(join(dirname(socket), "slurm"))),
    ...foreignFilesForSocket(socket),
    ...foreignFilesForAgent(paths),
  ];
  return [...new Set(found)];
}
