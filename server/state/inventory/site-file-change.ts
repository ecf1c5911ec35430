import { isDeepStrictEqual } from "node:util";
import type { Directory } from "../model/directory.ts";
import type { ClusterNode } from "../model/node.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import { type SiteFiles, siteFilesOf, type StoredEntry, templatePath } from "../model/site-files.ts";

export type SiteFileUpdate = {
  path: string;
  before: StoredEntry | undefined;
  after: StoredEntry | undefined;
};

export function siteFileUpdates(stored: SiteFiles, wanted: SiteFiles): SiteFileUpdate[] {
  return [...new Set([...wanted.keys(), ...stored.keys()])]
    .map((path) => ({ path, before: stored.get(path), after: wanted.get(path) }))
    .filter(({ before, after }) => !isDeepStrictEqual(before, after));
}

/** Returns `stored` itself if there are no updates, so that compiled templates stay cached. */
export function updatedSiteFiles(stored: SiteFiles, updates: readonly SiteFileUpdate[]): SiteFiles {
  if (updates.length === 0) return stored;
  const all = new Map([...stored, ...updates.map(({ path, after }) => [path, after] as const)]);
  return siteFilesOf(all.values().filter((entry) => entry !== undefined));
}

/** Returns a function that lists the updated templates which a node uses. */
export function updatedTemplates(
  updates: readonly SiteFileUpdate[],
  directory: Directory,
): (node: ClusterNode) => string[] {
  const paths = new Set(updates.map(({ path }) => path));
  if (paths.size === 0) return () => [];
  return (node) => {
    const files = Object.values(effectiveSettings(node, directory).files ?? {});
    const used = files.flatMap(({ template }) => (template === undefined ? [] : templatePath(template)));
    return [...new Set(used)].filter((path) => paths.has(path));
  };
}
