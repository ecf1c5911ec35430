import { basename, dirname, parse } from "node:path";
import type { Description } from "../../model/description.ts";
import { lineagesOf } from "../../model/lineage.ts";
import { effectiveSettings } from "../../model/settings/effective.ts";
import type { FileContent } from "../../model/settings/file-content.ts";
import { secretPathsOf, secretsOf } from "../../model/settings/secret-files.ts";
import { copyKeyOf, secretKindOf } from "../../model/settings/secret-kinds.ts";
import type { Report } from "../validate/report.ts";

/** A referenced file whose own entry does not set `secret`. `name` is its path in the checkout, and `path` that on a node. */
export type UnmarkedFile = {
  name: string;
  path: string;
  content: FileContent;
  isPrivate: boolean;
  report: Report;
};

/**
 * Reports the files that may be secrets. Git does not record that a file is private, so the default mode would publish them to all
 * users of a node. `secretNames` are the paths of the known secrets in the checkout.
 */
export function reportUnmarkedSecrets(
  files: readonly UnmarkedFile[],
  secretNames: ReadonlySet<string>,
  description: Description,
): void {
  if (files.length === 0) return;
  const owners = [...description.groups, ...description.nodes];
  const secretPaths = secretPathsOf(owners);
  const originals = new Map(
    [...new Set(owners.map(({ settings }) => settings))]
      .flatMap((settings) => [...secretsOf(settings, secretPaths)])
      .map(([path, content]) => [copyKeyOf(content), path]),
  );
  originals.delete(undefined);
  const byDirectory = Map.groupBy([...secretPaths, ...secretNames], (path) => dirname(path));
  const namesake = (file: string): string | undefined =>
    byDirectory.get(dirname(file))?.find((secret) => isNamedAfter(basename(file), basename(secret)));
  const suspicionOf = ({ name, path, content, isPrivate }: UnmarkedFile): string | undefined => {
    const kind = secretKindOf(path, content) ?? secretKindOf(name, content);
    if (kind !== undefined) return `holds ${kind}`;
    const original = originals.get(copyKeyOf(content));
    if (original !== undefined && original !== path) return `has the content of the secret ${original}`;
    if (secretPaths.has(path) && markedCopy(path, content)) return "is secret for other nodes";
    const other = namesake(path) ?? namesake(name);
    if (other !== undefined) return `may be a copy of the secret ${other}`;
    return isPrivate ? "has stricter permissions than the site's other files" : undefined;
  };
  const marks = marksIn(description);
  const markedCopy = (path: string, content: FileContent): boolean => marks(path, content).has(true);
  for (const file of files) {
    const suspicion = file.content === "" ? undefined : suspicionOf(file);
    if (suspicion === undefined) continue;
    const found = marks(file.path, file.content);
    if (found.size === 0 || found.has(undefined))
      file.report([], `${file.name} ${suspicion}; set secret to true, or to false if all users may read it`);
  }
}

/** Returns a function that gives the values of `secret` with which nodes get a file, since another level may set that field. */
function marksIn({
  groups,
  nodes,
}: Description): (path: string, content: FileContent) => ReadonlySet<boolean | undefined> {
  const byName = new Map(groups.map((group) => [group.name, group]));
  const lineage = lineagesOf((name) => byName.get(name));
  const keyOf = (content: FileContent): string => (typeof content === "string" ? content : content.base64);
  const known = new Map<string, Map<string, Set<boolean | undefined>>>();
  const collect = (path: string): Map<string, Set<boolean | undefined>> => {
    const byContent = new Map<string, Set<boolean | undefined>>();
    for (const node of nodes) {
      const { content, secret } = effectiveSettings(node, { lineage }).files?.[path] ?? {};
      if (content !== undefined) byContent.getOrInsert(keyOf(content), new Set()).add(secret);
    }
    return byContent;
  };
  return (path, content) => known.getOrInsertComputed(path, collect).get(keyOf(content)) ?? new Set();
}

/** Returns true for names such as `sssd.conf.old`, `Copy of sssd.conf` and `sssd (2).conf`, but not for the public half of a key. */
function isNamedAfter(name: string, secret: string): boolean {
  const { name: stem, ext } = parse(secret);
  if (name === secret || !name.includes(stem) || /\b(?:pub|public|crt|cert|example|sample)\b/.test(name))
    return false;
  const [whole, start, end] = [secret, stem, ext].map((part) => RegExp.escape(part));
  const copy = String.raw`(?:copy(?: of)?|old|new|bak|backup|orig|saved?|tmp|prev|v?\d+)`;
  const forms = [
    // Without an extension, a name such as "token" is also the start of unrelated names.
    ...(ext === "" ? [] : [`^[._]*${whole}`]),
    `^${copy}[ ._-]+${whole}$`,
    `^${start}(?:[ ._(-]+${copy}\\)?)+${end}$`,
  ];
  return new RegExp(forms.join("|"), "i").test(name);
}
