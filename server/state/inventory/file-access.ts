import type { Owner } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import { allGroup } from "../model/lineage.ts";
import type { Group } from "../model/node.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import { contentOf, type FileContent } from "../model/settings/file-content.ts";
import { isPrivateFile, secretKindOf } from "../model/settings/secret-kinds.ts";
import type { NodeFile, Settings } from "../model/settings/settings.ts";
import { bytesOf, type SiteFiles, templatePath } from "../model/site-files.ts";
import { nodeFile } from "../model/settings/schema.ts";
import { withOwnTemplates } from "../site-files/own-files.ts";
import type { InventoryView, Site } from "./change.ts";

// An entry without a mode installs a file that all users of a node can read. A well-known secret therefore gets `secret: true` when it is
// stored. One that an earlier release has stored without that mark stays readable, because a running service may depend on its mode.

export type Files = Readonly<Record<string, NodeFile>>;

type Inheriting = { groups?: readonly string[]; settings?: Settings };

/** The part of an inventory that decides which files nodes get. */
export type FileInventory = {
  groups: readonly Group[];
  nodes: readonly (Member & { id?: number; name: string })[];
  lineage: Directory["lineage"];
  siteFiles: SiteFiles;
};

/** A node with the files that it gets, or a group without nodes, which stands for those that join it later. */
export type Holder = Owner & { id?: number | undefined; node: Member; files: Files };

type Member = { groups: readonly string[]; settings?: Settings };

const noFiles: Files = {};

/** Returns an inventory whose site files include the head's own templates, because those can hold secrets too. */
export function withAllTemplates(directory: Directory, site: Pick<Site, "templates">): Directory {
  const siteFiles = withOwnTemplates(directory.siteFiles(), site);
  return { ...directory, siteFiles: () => siteFiles };
}

export function fileInventoryOf(directory: Directory): FileInventory {
  const { lineage } = directory;
  return { groups: directory.groups(), nodes: directory.nodes(), lineage, siteFiles: directory.siteFiles() };
}

export function filesOf(node: Member | undefined, lineages: Pick<Directory, "lineage">): Files {
  return (node && effectiveSettings(node, lineages).files) ?? noFiles;
}

/** Returns what a node would be that is only in this group. */
export function memberOf(group: string): Member {
  return { groups: group === allGroup ? [] : [group] };
}

export function holdersOf(inventory: FileInventory): Holder[] {
  const { groups, nodes, lineage } = inventory;
  const lineages = new Set(nodes.map((node) => lineage(node.groups)));
  const inherited = new Set([...lineages].flat().map(({ group }) => group.name));
  const unused = groups.filter(({ name, settings }) => settings?.files !== undefined && !inherited.has(name));
  return [
    ...unused.map(({ name }) => ({ kind: "group" as const, name, node: memberOf(name) })),
    ...nodes.map((node) => ({ kind: "node" as const, id: node.id, name: node.name, node })),
  ].map((holder) => ({ ...holder, files: filesOf(holder.node, inventory) }));
}

/** Returns a text that is equal for two entries with the same content, template or link. */
export function sourceKeyOf({ content, template, link }: NodeFile, siteFiles: SiteFiles): string {
  if (template !== undefined) return siteFiles.get(templatePath(template))?.base64 ?? `template ${template}`;
  return typeof content === "object" ? content.base64 : (content ?? `link ${link}`);
}

/** Returns a function that gives the kind of the well-known secret in an entry's content or template. It examines each source once. */
export function secretFinder(siteFiles: SiteFiles): (path: string, file: NodeFile) => string | undefined {
  const known = new Map<string, Map<string, string | undefined>>();
  const kindOf = (path: string, { content, template }: NodeFile): string | undefined => {
    const entry = template === undefined ? undefined : siteFiles.get(templatePath(template));
    // Only the path can identify a secret whose template is missing.
    const source: FileContent | undefined = entry ? contentOf(bytesOf(entry)) : (content ?? template);
    return source === undefined ? undefined : secretKindOf(path, source);
  };
  return (path, file) =>
    known
      .getOrInsertComputed(path, () => new Map())
      .getOrInsertComputed(sourceKeyOf(file, siteFiles), () => kindOf(path, file));
}

/** Returns true if an entry leaves it open whether its file is secret, and all users of a node can read that. */
export function isOpen(path: string, { secret, mode, link }: NodeFile): boolean {
  return secret === undefined && link === undefined && !isPrivateFile(path, { mode });
}

/** Returns a test for the files that some node or group of an inventory already has in an entry for which `counts` is true. */
export function storedFiles(
  directory: Directory,
  counts: (path: string, file: NodeFile) => boolean,
): (path: string, sourceKey: string) => boolean {
  const byPath = new Map<string, ReadonlySet<string>>();
  let sets: Files[] | undefined;
  const keysAt = (path: string): ReadonlySet<string> => {
    sets ??= [...new Set(holdersOf(fileInventoryOf(directory)).map(({ files }) => files))];
    const entries = sets.flatMap((files) => files[path] ?? []).filter((file) => counts(path, file));
    return new Set(entries.map((file) => sourceKeyOf(file, directory.siteFiles())));
  };
  return (path, sourceKey) => byPath.getOrInsertComputed(path, keysAt).has(sourceKey);
}

/**
 * Returns a function that marks the well-known secrets of a node or group for which no level sets `secret` or `mode`.
 * `before` is its stored version. Nodes that share their settings share the result too.
 */
export function secretMarker(
  { directory, site }: InventoryView,
  { lineage, siteFiles }: Pick<FileInventory, "lineage" | "siteFiles"> = fileInventoryOf(directory),
): <Entry extends Inheriting>(after: Entry, before?: Inheriting) => Entry {
  const stored = withAllTemplates(directory, site);
  const proposed = { lineage, siteFiles: withOwnTemplates(siteFiles, site) };
  const wasOpen = storedFiles(stored, isOpen);
  const [secretIn, storedSecretIn] = [secretFinder(proposed.siteFiles), secretFinder(stored.siteFiles())];
  const secrets = new Map<object, [string, NodeFile][]>();
  const results = new Map<Settings, Map<string, Settings>>();
  const inherited = ({ groups = [], settings }: Inheriting, lineages: Pick<Directory, "lineage">): Files =>
    filesOf({ groups, ...(settings && { settings }) }, lineages);
  return (after, before) => {
    const { settings } = after;
    if (settings?.files === undefined) return after;
    const unmarked = secrets.getOrInsertComputed(settings.files, () =>
      Object.entries(settings.files ?? {}).flatMap(([path, file]): [string, NodeFile][] =>
        file !== null && isOpen(path, file) && secretIn(path, file) !== undefined ? [[path, file]] : [],
      ),
    );
    if (unmarked.length === 0) return after;
    const [now, former] = [inherited(after, proposed), inherited(before ?? {}, stored)];
    const marked = unmarked.filter(([path, file]) => {
      const [{ secret, mode } = {}, old = {}] = [now[path], former[path]];
      const replacesReadable = isOpen(path, old) && storedSecretIn(path, old) !== undefined;
      if (secret !== undefined || mode !== undefined) return false;
      if (replacesReadable && before?.settings?.files?.[path]) return false;
      return !wasOpen(path, sourceKeyOf(file, proposed.siteFiles));
    });
    if (marked.length === 0) return after;
    const withMarks = (): Settings => {
      const files = { ...settings.files };
      // The schema restores the order of the fields, so that the stored form does not depend on who has set the mark.
      for (const [path, file] of marked) files[path] = nodeFile.parse({ ...file, secret: true });
      return { ...settings, files };
    };
    const key = marked.map(([path]) => path).join("\0");
    return {
      ...after,
      settings: results.getOrInsert(settings, new Map()).getOrInsertComputed(key, withMarks),
    };
  };
}

/**
 * Returns the well-known secrets whose entries let all users of these nodes read them, and do not set `secret`.
 * `isReported` selects among those entries.
 */
export function readableSecrets(
  directory: Directory,
  isReported: (file: NodeFile) => boolean = ({ mode }) => mode === undefined,
): { path: string; kind: string; nodes: string[] }[] {
  const secretIn = secretFinder(directory.siteFiles());
  const found = new Map<string, { path: string; kind: string; nodes: string[] }>();
  for (const [files, nodes] of Map.groupBy(directory.nodes(), (node) => filesOf(node, directory)))
    for (const [path, file] of Object.entries(files)) {
      if (!isOpen(path, file)) continue;
      const kind = secretIn(path, file);
      if (kind === undefined || !isReported(file)) continue;
      for (const { name } of nodes) found.getOrInsert(path, { path, kind, nodes: [] }).nodes.push(name);
    }
  return [...found.values()];
}
