import type { Owner, Suspect } from "../../model/description.ts";
import type { Directory } from "../../model/directory.ts";
import type { Group } from "../../model/node.ts";
import { markedPathsOf, secretsOf } from "../../model/settings/secret-files.ts";
import { copyKeyOf, isPrivateFile } from "../../model/settings/secret-kinds.ts";
import type { NodeFile } from "../../model/settings/settings.ts";
import { templatePath } from "../../model/site-files.ts";
import {
  type FileInventory,
  fileInventoryOf,
  type Files,
  filesOf,
  type Holder,
  holdersOf,
  isOpen,
  memberOf,
  secretFinder,
  sourceKeyOf,
  storedFiles,
} from "../file-access.ts";
import type { Report } from "./report.ts";

// These checks compare the files that nodes would get with those that they get now. What is stored stays valid, wherever it moves.

/** An entry that a change adds or alters. `old` is what the same node or group has at this path now. */
type ChangedFile = {
  holders: Holder[];
  path: string;
  file: NodeFile;
  key: string;
  old: NodeFile | undefined;
};

type Finding = ChangedFile & { message: string };

/** Reports the files that a change would open to all users of a node. */
export function checkChangedFiles(
  stored: Directory,
  proposed: FileInventory,
  suspects: readonly Suspect[],
  report: Report,
): void {
  reportFindings(widened(changedFiles(stored, proposed), stored, proposed, suspects), proposed, report);
}

/** Reports each finding once, at the node or group that supplies the file. */
export function reportFindings(findings: readonly Finding[], proposed: FileInventory, report: Report): void {
  const reported = new Set<string>();
  for (const { holders, path, message } of findings) {
    const key = `${path}\0${message}`;
    const [holder] = holders;
    if (holder === undefined || reported.has(key)) continue;
    reported.add(key);
    const { kind, name } = sourceOwner(holder, path, proposed);
    report([kind, name, "settings", "files", path], message);
  }
}

/** An error belongs to the level that supplies the content, and not to each node that inherits it. */
export function sourceOwner(holder: Holder, path: string, { lineage }: FileInventory): Owner {
  const hasSource = ({ settings }: Pick<Group, "settings">): boolean => {
    const { content, template, link } = settings?.files?.[path] ?? {};
    return (content ?? template ?? link) !== undefined;
  };
  const level = hasSource(holder.node)
    ? undefined
    : lineage(holder.node.groups).find(({ group }) => hasSource(group));
  return level === undefined ? holder : { kind: "group", name: level.group.name };
}

/** Returns the files that a rollback would open to all users of a node. */
export function publishedFiles(
  stored: Directory,
  proposed: FileInventory,
): Pick<Finding, "path" | "holders">[] {
  return widened(changedFiles(stored, proposed), stored, proposed, []);
}

export function changedFiles(stored: Directory, proposed: FileInventory): ChangedFile[] {
  const formerFiles = ({ kind, name, id }: Holder): Files =>
    filesOf(kind === "group" ? stored.group(name) && memberOf(name) : stored.byId(id ?? -1), stored);
  const changed: ChangedFile[] = [];
  const hasSameTemplates = stored.siteFiles() === proposed.siteFiles;
  for (const [after, all] of Map.groupBy(holdersOf(proposed), ({ files }) => files))
    for (const [before, holders] of Map.groupBy(all, formerFiles)) {
      if (before === after && hasSameTemplates) continue;
      for (const [path, file] of Object.entries(after)) {
        const [old, key] = [before[path], sourceKeyOf(file, proposed.siteFiles)];
        const isSame =
          old !== undefined &&
          key === sourceKeyOf(old, stored.siteFiles()) &&
          (["secret", "mode", "replacesGenerated"] as const).every((field) => old[field] === file[field]);
        if (!isSame) changed.push({ holders, path, file, key, old });
      }
    }
  return changed;
}

function widened(
  changed: readonly ChangedFile[],
  stored: Directory,
  proposed: FileInventory,
  suspects: readonly Suspect[],
): Finding[] {
  const open = changed.filter(({ path, file, key }) => isOpen(path, file) && key !== "");
  if (open.length === 0) return [];
  const { siteFiles } = proposed;
  const wasOpen = storedFiles(stored, isOpen);
  const [secretIn, storedSecretIn] = [secretFinder(siteFiles), secretFinder(stored.siteFiles())];
  const originalOf = secretOriginals(stored, proposed);
  const suspectsAt = Map.groupBy(suspects, ({ path }) => path);
  const suspectsOf = ({ path, key }: ChangedFile): Suspect[] =>
    (suspectsAt.get(path) ?? []).filter(
      ({ content }) => content === undefined || sourceKeyOf({ content }, siteFiles) === key,
    );
  const reasonOf = (each: ChangedFile): string | undefined => {
    const { path, file, old } = each;
    const kind = secretIn(path, file);
    const replacesReadable = old && isOpen(path, old) && storedSecretIn(path, old) !== undefined;
    if (replacesReadable && file.mode !== undefined) return undefined;
    if (kind !== undefined) return `holds ${kind}`;
    const suspect = suspectsOf(each).find(({ isByMode }) => isByMode !== true);
    if (suspect !== undefined) return suspect.reason;
    if (old?.secret === true) return "is secret now";
    const original = originalOf(file);
    if (original !== undefined) return `has the content of the secret ${original}`;
    const isPrivate = old !== undefined && isPrivateFile(path, { secret: old.secret, mode: old.mode });
    return isPrivate && file.mode === undefined ? "is private now" : undefined;
  };
  const updatesPublic = publicUpdates(open, stored, proposed);
  const reasonByMode = (each: ChangedFile): string | undefined => {
    const { template, mode } = each.file;
    const entry =
      template === undefined || mode !== undefined ? undefined : siteFiles.get(templatePath(template));
    const ofTemplate = entry?.private === true ? `other users cannot read ${entry.path}` : undefined;
    const reason = suspectsOf(each)[0]?.reason ?? ofTemplate;
    return reason === undefined || updatesPublic(each) ? undefined : reason;
  };
  const advice = "set secret to true, or to false if all users of a node may read it";
  return open.flatMap((each) => {
    const byContent = reasonOf(each);
    const reason = byContent ?? reasonByMode(each);
    if (reason === undefined || wasOpen(each.path, each.key)) return [];
    const otherWay =
      byContent === undefined ? "; if the permissions come from a umask, correct them with chmod" : "";
    return { ...each, message: `${reason}; ${advice}${otherWay}` };
  });
}

/** Returns a test for the new versions of files that are public now. A node that the same change adds may get such a version too. */
function publicUpdates(
  changed: readonly ChangedFile[],
  stored: Directory,
  proposed: FileInventory,
): (file: ChangedFile) => boolean {
  const isPublic = (path: string, { secret, mode, content, template }: NodeFile = {}): boolean =>
    (content ?? template) !== undefined && !isPrivateFile(path, { secret, mode });
  const replacesPublic = ({ holders, path, old }: ChangedFile): boolean =>
    old === undefined
      ? holders.some((holder) => {
          const { kind, name } = sourceOwner(holder, path, proposed);
          const ofGroup = kind === "group" && stored.group(name) ? filesOf(memberOf(name), stored) : {};
          return isPublic(path, ofGroup[path]);
        })
      : isPublic(path, old);
  const byPath = Map.groupBy(changed, ({ path }) => path);
  const keys = new Map<string, ReadonlySet<string>>();
  const keysAt = (path: string): ReadonlySet<string> =>
    new Set((byPath.get(path) ?? []).filter(replacesPublic).map(({ key }) => key));
  return ({ path, key }) => keys.getOrInsertComputed(path, keysAt).has(key);
}

/** Returns a function that gives the path of the marked secret whose content or template an entry repeats. */
function secretOriginals(stored: Directory, proposed: FileInventory): (file: NodeFile) => string | undefined {
  const storedOwners = [...stored.groups(), ...stored.nodes()];
  const owners = [...storedOwners, ...proposed.groups, ...proposed.nodes];
  const marked = markedPathsOf(owners);
  const contents = new Map<string | undefined, string>();
  const templates = new Map<string | undefined, string>();
  if (marked.size === 0) return () => undefined;
  for (const files of new Set(
    [proposed, fileInventoryOf(stored)].flatMap(holdersOf).map((each) => each.files),
  ))
    for (const path of marked) {
      const { secret, content } = files[path] ?? {};
      if (secret === true && content !== undefined) contents.set(copyKeyOf(content), path);
    }
  for (const { settings } of owners)
    for (const [field, value] of secretsOf(settings, new Set())) contents.set(copyKeyOf(value), field);
  for (const { settings } of storedOwners)
    for (const path of marked) templates.set(settings?.files?.[path]?.template, path);
  contents.delete(undefined);
  templates.delete(undefined);
  return ({ content = "", template }) => templates.get(template) ?? contents.get(copyKeyOf(content));
}
