import { basename, dirname, parse } from "node:path";
import type { Description } from "../../model/description.ts";
import { lineagesOf } from "../../model/lineage.ts";
import { effectiveSettings } from "../../model/settings/effective.ts";
import type { FileContent } from "../../model/settings/file-content.ts";
import { isPublicMode, secretPathsOf, secretsOf } from "../../model/settings/secret-files.ts";
import { copyKeyOf, secretKindOf } from "../../model/settings/secret-kinds.ts";
import type { Report } from "../validate/report.ts";

/** A referenced file whose own entry does not set `secret`. `name` is its path in the checkout, and `path` that on a node. */
export type UnmarkedFile = {
  name: string;
  path: string;
  content: FileContent;
  mode: string | undefined;
  isPrivate: boolean;
  report: Report;
};

/** A file is `marked` if it sets `secret` to false. Without that field, its mode decides whether it is `public` or `restricted`. */
type Access = "secret" | "marked" | "restricted" | "public";

/**
 * Reports the files that may be secrets, and returns their paths. Git does not record that a file is private, so the default mode
 * would publish them to all users of a node. That is an error for a known secret, and a warning for a suspected one.
 * `secretNames` are the paths of the marked secrets in the checkout.
 */
export function reportUnmarkedSecrets(
  files: readonly UnmarkedFile[],
  secretNames: ReadonlySet<string>,
  description: Description,
  warn: (message: string) => void,
): string[] {
  if (files.length === 0) return [];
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
  const evidenceOf = ({ name, path, content }: UnmarkedFile): string | undefined => {
    const kind = secretKindOf(path, content) ?? secretKindOf(name, content);
    if (kind !== undefined) return `holds ${kind}`;
    const original = originals.get(copyKeyOf(content));
    if (original !== undefined && original !== path) return `has the content of the secret ${original}`;
    return secretPaths.has(path) && accessTo(path, content).has("secret")
      ? "is secret for other nodes"
      : undefined;
  };
  const suspicionOf = ({ name, path, isPrivate }: UnmarkedFile): string | undefined => {
    const other = namesake(path) ?? namesake(name);
    if (other !== undefined) return `may be a copy of the secret ${other}`;
    return isPrivate ? "has stricter permissions than the site's other files" : undefined;
  };
  const accessTo = accessIn(description);
  return files.flatMap((file) => {
    const { name, path, content } = file;
    const evidence = evidenceOf(file);
    const suspicion = evidence ?? suspicionOf(file);
    if (content === "" || suspicion === undefined) return [];
    const onNodes = accessTo(path, content);
    const access = onNodes.size > 0 ? onNodes : new Set([accessOf(file)]);
    const isPublic = access.has("public");
    if (!isPublic && !access.has("restricted")) return [];
    const message = `${name} ${suspicion}; set secret to true, or to false if ${isPublic ? "all users may read it" : "plans and exports may show it"}`;
    // No mode keeps a key out of an export.
    const isKey = typeof content === "string" && /^-----BEGIN [A-Z ]*PRIVATE KEY-----/m.test(content);
    if (isKey || (isPublic && evidence !== undefined)) file.report([], message);
    else warn(message);
    return path;
  });
}

function accessOf({ secret, mode = "0644" }: { secret?: boolean; mode?: string | undefined }): Access {
  if (secret !== undefined) return secret ? "secret" : "marked";
  return isPublicMode(mode) ? "public" : "restricted";
}

/** Returns a function that gives the kinds of access with which nodes get a file, since another level may set its fields. */
function accessIn({
  groups,
  nodes,
}: Description): (path: string, content: FileContent) => ReadonlySet<Access> {
  const byName = new Map(groups.map((group) => [group.name, group]));
  const lineage = lineagesOf((name) => byName.get(name));
  const keyOf = (content: FileContent): string => (typeof content === "string" ? content : content.base64);
  const known = new Map<string, Map<string, Set<Access>>>();
  const collect = (path: string): Map<string, Set<Access>> => {
    const byContent = new Map<string, Set<Access>>();
    for (const node of nodes) {
      const { content, ...fields } = effectiveSettings(node, { lineage }).files?.[path] ?? {};
      if (content !== undefined) byContent.getOrInsert(keyOf(content), new Set()).add(accessOf(fields));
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
