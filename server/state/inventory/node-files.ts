// Gives each node of a request its own content for a file, such as a keytab.
import type { CommonFields } from "../model/change-requests.ts";
import type { Directory } from "../model/directory.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import { withValuesOf } from "../model/settings/placeholders.ts";
import { nodeFile } from "../model/settings/schema.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { Change } from "./change.ts";
import type { Report } from "./validate/report.ts";
import type { Lineage } from "../model/lineage.ts";
import { namesText } from "../model/names-text.ts";
import { pathText } from "../model/settings/path.ts";

type Entries = NonNullable<Settings["files"]>;

/** Returns true if an entry takes precedence over the content that a later level has for its path. */
export function decidesContent(file: Entries[string] | undefined): boolean {
  return file === null || (file?.content ?? file?.template ?? file?.link) !== undefined;
}

/** Returns a node or group with further or other entries in `files`. */
export function withFiles<Owner extends { settings?: Settings }>(owner: Owner, files: Entries): Owner {
  if (Object.keys(files).length === 0) return owner;
  // The schema restores the order of the fields, so that the stored form does not depend on how they were set.
  const ordered = Object.entries(files).map(([path, file]) => [path, nodeFile.parse(file)] as const);
  return {
    ...owner,
    settings: { ...owner.settings, files: { ...owner.settings?.files, ...Object.fromEntries(ordered) } },
  };
}

/** Returns an entry with only its attributes, such as its mode. */
export function withoutContent(file: Entries[string] | undefined): NonNullable<Entries[string]> {
  const { content: _content, template: _template, link: _link, ...attributes } = file ?? {};
  return attributes;
}

/** Returns a node with its content of each of the files, and reports those for which it has none. */
export function withOwnContents<Node extends Pick<ClusterNode, "name" | "ip" | "settings">>(
  node: Node,
  nodeFiles: CommonFields["nodeFiles"] = [],
  report: Report,
): Node {
  const files = nodeFiles.flatMap(({ path, source, contents }) => {
    const given = Object.hasOwn(contents, node.name) ? contents[node.name] : undefined;
    if (given === undefined)
      report(["settings", "files", path], `there is no file ${withValuesOf(node, source)} for ${node.name}`);
    return given === undefined ? [] : [[path, { ...given, ...withoutContent(node.settings?.files?.[path]) }]];
  });
  return withFiles(node, Object.fromEntries(files) as Entries);
}

/** Returns true if a node gets a file from this group, and neither the node nor an earlier group replaces it. Its own content does not count. */
export function inheritsFile(
  node: ClusterNode,
  group: string,
  path: string,
  { lineage }: Pick<Directory, "lineage">,
): boolean {
  const groups = lineage(node.groups).map((level) => level.group);
  const own = node.settings?.files?.[path];
  const first = groups.find(
    ({ name, settings }) => name === group || decidesContent(settings?.files?.[path]),
  );
  return first?.name === group && (own?.content !== undefined || !decidesContent(own));
}

/** Returns true if a node's groups ask for a file, but leave its content to the node. */
export function asksForOwnContent(lineage: Lineage, path: string): boolean {
  const entry = lineage.map(({ group }) => group.settings?.files?.[path]).find((file) => file !== undefined);
  return entry !== undefined && !decidesContent(entry);
}

/** Returns a warning for each file that a group no longer leaves to its nodes, because their own contents still take precedence. */
export function keptContentWarnings({ savedGroups }: Change, proposed: Directory): string[] {
  return savedGroups.flatMap(({ before, after }) => keptContents(before, after, proposed));
}

function keptContents(before: Group | undefined, after: Group, directory: Directory): string[] {
  return Object.entries(before?.settings?.files ?? {}).flatMap(([path, file]) => {
    const now = after.settings?.files?.[path];
    if (decidesContent(file) || (now !== undefined && !decidesContent(now))) return [];
    const names = directory
      .nodes()
      .filter((node) => node.settings?.files?.[path]?.content !== undefined)
      .filter((node) => inheritsFile(node, after.name, path, directory))
      .map(({ name }) => name);
    return names.length === 0
      ? []
      : `each node's own ${path} stays on ${namesText(names)}; to remove it, unset ${pathText(["files", path])} on those nodes`;
  });
}
