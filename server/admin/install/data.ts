import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { initializedMarker } from "../../state/config/load.ts";
import { mountsBelow } from "../../nodes/image/workspace.ts";
import { AppError } from "../../base/lib/errors.ts";
import { parseConfigYaml } from "../../state/config/syntax.ts";
import { isImageName, isVersionName } from "../../state/model/image-reference.ts";
import { pathsOf, runtimeFiles, stateFiles } from "../../state/store/head-files.ts";
import { isBelow, type SystemRoot } from "./system-root.ts";

// Finds the data that Provision has created. The configured directories can be shared with other programs, so only
// names that Provision uses count, never a whole configured directory.

export type Data = {
  /** Files, and directories with everything in them. The configuration is last, so an interrupted purge can be repeated. */
  trees: string[];
  /** Directories to remove if they end up empty, innermost first. */
  directories: string[];
  socket: string;
};

const defaults = {
  stateDirectory: "/var/lib/provision",
  imageStore: "/var/lib/provision/images",
  sharedDirectory: "/srv/provision/shared",
  socket: "/run/provision/api.sock",
};

/** Caches of commands that run without a configuration. */
const cacheDirectory = "/var/cache/provision";

/** @throws AppError if the configuration file exists but does not show where the data is */
export function findData(root: SystemRoot, configFile: string): Data {
  const { stateDirectory, imageStore, sharedDirectory, socket } = configuredPaths(root, configFile);
  const backups = join(stateDirectory, "backups");
  const images = list(root, imageStore)
    .filter(isImageName)
    .map((name) => join(imageStore, name))
    .filter((directory) => isImageDirectory(root, directory));
  const besideSocket = (names: readonly string[]): string[] =>
    names.map((name) => join(dirname(socket), name));
  const trees = [
    ...images.flatMap((directory) => imageFiles(root, directory)),
    ...matching(root, imageStore, /^\.building-\d+(?:-\d+)?$/),
    ...matching(root, imageStore, /^\.(?:copying|mirror\.json|other-head\.json)$/),
    ...matching(root, cacheDirectory, /^(?:disks|node)$/),
    ...stateTrees(root, stateDirectory),
    ...[socket, ...besideSocket(runtimeFiles.sockets)].filter((path) => root.lstat(path)?.isSocket()),
    ...besideSocket(runtimeFiles.links).filter((path) => root.lstat(path)?.isSymbolicLink()),
    ...besideSocket(runtimeFiles.directories).filter((path) => isDedicated(path) && root.exists(path)),
    ...[initializedMarker(configFile), configFile].filter((path) => root.exists(path)),
  ];
  const named = [
    backups,
    join(stateDirectory, "logs"),
    imageStore,
    stateDirectory,
    sharedDirectory,
    cacheDirectory,
    dirname(socket),
    dirname(configFile),
  ];
  const directories = [...new Set([...images, ...named.flatMap(dedicatedDirectories)])]
    .filter((path) => root.exists(path))
    .toSorted((left, right) => right.length - left.length);
  const shared = root.follow(sharedDirectory);
  return { trees: trees.filter((path) => !holdsOtherFiles(root.locate(path), shared)), directories, socket };
}

/** A subdirectory is deleted as a whole if a name in it identifies it. The administrator may keep other files in `backups`. */
function stateTrees(root: SystemRoot, stateDirectory: string): string[] {
  const trees = stateFiles.flatMap((entry) => {
    const paths = entry.isCommonName ? [] : pathsOf(entry, stateDirectory, (path) => list(root, path));
    return ["", "backups"].includes(entry.directory) ? paths : paths.map((path) => dirname(path));
  });
  return [...new Set(trees)];
}

/** Reads only the paths, so that a configuration with other errors can be purged. */
function configuredPaths(root: SystemRoot, configFile: string): typeof defaults {
  if (!root.exists(root.canonical(configFile))) return defaults;
  const { value, faults } = parseConfigYaml(readFileSync(root.follow(configFile), "utf8"), configFile);
  const settings = new Map<string, unknown>(Object.entries(value ?? {}));
  const pathOf = (key: keyof typeof defaults): string => {
    const path = settings.get(key) ?? defaults[key];
    if (faults.length === 0 && typeof path === "string" && /^\/[^\n]*$/.test(path))
      return normalize(`${path}/.`);
    throw new AppError("invalid", `cannot find the data: ${configFile} does not give a valid ${key}`, {
      faults,
      hint: "correct the file, or delete it to use the default directories",
    });
  };
  return {
    stateDirectory: pathOf("stateDirectory"),
    imageStore: pathOf("imageStore"),
    sharedDirectory: pathOf("sharedDirectory"),
    socket: pathOf("socket"),
  };
}

/** An image whose first build failed has only a log. */
function isImageDirectory(root: SystemRoot, directory: string): boolean {
  if (root.lstat(directory)?.isDirectory() !== true) return false;
  const names = list(root, directory);
  if (names.some((name) => isVersion(root, directory, name))) return true;
  return isDedicated(dirname(directory)) && names.every((name) => imageLogs.test(name));
}

const imageLogs = /^(?:build\.log|history\.jsonl|\.removing-.*)$/;

function isVersion(root: SystemRoot, directory: string, name: string): boolean {
  return (
    isVersionName(name) && ["rootfs", "initrd.img"].some((file) => root.exists(join(directory, name, file)))
  );
}

/** Returns an image's logs, tags and versions. The versions are last, because they identify the directory. */
function imageFiles(root: SystemRoot, directory: string): string[] {
  const names = list(root, directory);
  const isTag = (name: string): boolean => {
    const path = join(directory, name);
    return root.lstat(path)?.isSymbolicLink() === true && isVersionName(readlinkSync(root.locate(path)));
  };
  return [
    ...names.filter((name) => imageLogs.test(name) || isTag(name)),
    ...names.filter((name) => isVersion(root, directory, name)),
  ].map((name) => join(directory, name));
}

/** Returns true if deleting `tree` would reach into the shared directory or into a mount. */
function holdsOtherFiles(tree: string, shared: string): boolean {
  return [shared, ...mountsBelow(dirname(tree))].some((path) => path === tree || isBelow(path, tree));
}

/** Returns true if a directory is named after Provision or is inside one that is. Others may have existed before. */
function isDedicated(directory: string): boolean {
  return directory.split("/").includes("provision");
}

function dedicatedDirectories(directory: string): string[] {
  return isDedicated(directory) ? [directory, ...dedicatedDirectories(dirname(directory))] : [];
}

function matching(root: SystemRoot, directory: string, pattern: RegExp): string[] {
  return list(root, directory)
    .filter((name) => pattern.test(name))
    .map((name) => join(directory, name));
}

function list(root: SystemRoot, directory: string): string[] {
  if (root.lstat(root.canonical(directory))?.isDirectory() !== true) return [];
  return readdirSync(root.follow(directory))
    .filter((name) => !name.includes("\n"))
    .toSorted();
}
