import { pathsOverlap } from "../../../common/paths.ts";
import type { EffectiveSettings, NodeMount } from "./settings/settings.ts";

/** An entry of `exports` in the head's configuration. */
export type HeadExport = {
  path: string;
  access: "ro" | "rw";
  rootSquash: boolean;
  /** The mount point on every node. If undefined, only nodes that list the export in their `mounts` setting mount it. */
  mountPoint: string | undefined;
  required: boolean;
  /** The export of a file server, as `HOST:/PATH`. Nodes mount it instead, and the head does not export the directory. */
  source?: string;
};

/** The keys of the configuration that determine which directories the head exports besides the images. */
export type ExportingConfig = {
  sharedDirectory?: string | undefined;
  sharedSource?: string;
  exports?: readonly HeadExport[];
};

/** Returns the directories that the head exports itself, besides the images. */
export function ownExports({
  sharedDirectory,
  sharedSource,
  exports = [],
}: ExportingConfig): Pick<HeadExport, "path" | "access">[] {
  return [{ path: sharedDirectory, source: sharedSource, access: "rw" as const }, ...exports].flatMap(
    ({ path, source, access }) => (path === undefined || source !== undefined ? [] : { path, access }),
  );
}

export function exportedPaths(config: ExportingConfig): string[] {
  return ownExports(config).map(({ path }) => path);
}

/** The host name that stands for the head in the source of a mount. */
export const headAlias = "head";

/** Splits an NFS source such as `files:/data` or `[fd77::1]:/data`. Returns undefined for any other source. */
export function parseNfsSource(source: string): { host: string; path: string } | undefined {
  const [, host, path] = /^([A-Za-z0-9][\w.-]*|\[[0-9A-Fa-f:.]+\]):(\/.*)$/.exec(source) ?? [];
  return host === undefined || path === undefined ? undefined : { host, path };
}

/** Returns the file system type of a mount. It is optional for an NFS source. */
export function mountType({ type, source = "" }: NodeMount): string | undefined {
  return type ?? (parseNfsSource(source) === undefined ? undefined : "nfs");
}

export function isNfsType(type: string | undefined): boolean {
  return type === "nfs" || type === "nfs4";
}

/** Returns true for file systems that are in memory and need no source. */
export function isMemoryType(type: string | undefined): boolean {
  return type === "tmpfs" || type === "ramfs" || type === "hugetlbfs";
}

/**
 * Returns a node's mounts by mount point: the head's NFS exports, combined with the node's `mounts` setting. If both use the same mount
 * point, a `mounts` entry with a source or type replaces the export. Any other entry only changes the export's options.
 */
export function mountsOf(
  { mounts = {}, filesystems = {} }: EffectiveSettings,
  exports: readonly HeadExport[],
): Map<string, NodeMount> {
  const all = new Map<string, NodeMount>();
  const local = Object.keys(filesystems);
  for (const { path, mountPoint, required, source, access } of exports) {
    if (mountPoint === undefined || local.some((each) => pathsOverlap(each, mountPoint))) continue;
    const options = source !== undefined && access === "ro" ? { options: ["ro"] } : {};
    all.set(mountPoint, { source: source ?? `${headAlias}:${path}`, required, ...options });
  }
  for (const [target, mount] of Object.entries(mounts)) {
    const replaces = mount.source !== undefined || mount.type !== undefined;
    if (mount.enabled === false) all.delete(target);
    else all.set(target, replaces ? mount : { ...all.get(target), ...mount });
  }
  return all;
}

/** Returns true for a file system that a node must have: /shared, a required mount, or a file system on its disks. */
export function isRequiredMount(
  target: string,
  settings: EffectiveSettings,
  exports: readonly HeadExport[],
): boolean {
  const mount = mountsOf(settings, exports).get(target);
  if (mount !== undefined) return mount.required !== false;
  return target === "/shared" || Object.hasOwn(settings.filesystems ?? {}, target);
}
