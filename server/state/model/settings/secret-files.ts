import type { Lineage } from "../lineage.ts";
import type { FileContent } from "./file-content.ts";
import { secretSettings, secretValue, withSecret } from "./hidden.ts";
import { copyKeyOf, isPrivateFile } from "./secret-kinds.ts";
import type { Settings } from "./settings.ts";

type Owner = { settings?: Settings | undefined };

/** Returns the paths of the files that these nodes and groups mark as secret, and of their secret settings such as `bmc.password`. */
export function markedPathsOf(owners: Iterable<Owner>): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const { settings } of owners) {
    for (const name of secretSettings) if (secretValue(settings, name) !== undefined) paths.add(name);
    for (const [path, file] of Object.entries(settings?.files ?? {}))
      if (file?.secret === true) paths.add(path);
  }
  return paths;
}

/** Returns the values of the secrets that a node or group sets itself, by their paths in `secretPaths`. */
export function secretsOf(
  settings: Settings | undefined,
  secretPaths: ReadonlySet<string>,
): Map<string, FileContent> {
  const secrets = new Map<string, FileContent>();
  for (const name of secretSettings) {
    const value = secretValue(settings, name);
    if (typeof value === "string") secrets.set(name, value);
  }
  for (const [path, file] of Object.entries(settings?.files ?? {}))
    if (file?.content !== undefined && secretPaths.has(path)) secrets.set(path, file.content);
  return secrets;
}

/** The private files of one node or group, and the paths of those that could be copies of a secret, by their content. */
type Summary = { paths: readonly string[]; byContent: ReadonlyMap<string | undefined, readonly string[]> };

const summaries = new WeakMap<object, Summary>();

function summaryOf(files: NonNullable<Settings["files"]>): Summary {
  return summaries.getOrInsertComputed(files, () => {
    const paths = Object.keys(files).filter((path) => isPrivateFile(path, files[path] ?? {}));
    const unmarked = Object.keys(files).filter((path) => files[path]?.secret === undefined);
    return { paths, byContent: Map.groupBy(unmarked, (path) => copyKeyOf(files[path]?.content ?? "")) };
  });
}

/**
 * Returns the paths whose content is hidden for these nodes and groups: private files, copies of marked secrets, and the secret settings.
 * A path counts for all of them, because one level can mark a file whose content another sets.
 */
export function privatePathsOf(owners: readonly Owner[]): ReadonlySet<string> {
  const marked = markedPathsOf(owners);
  const all = [...new Set(owners.map(({ settings }) => settings))];
  const secrets = new Set(
    all.flatMap((settings) => [...secretsOf(settings, marked).values()].map(copyKeyOf)),
  );
  secrets.delete(undefined);
  const hidden = new Set(marked);
  for (const files of new Set(all.map((settings) => settings?.files))) {
    if (files === undefined) continue;
    const { paths, byContent } = summaryOf(files);
    const copies = [...secrets.intersection(byContent)].flatMap((key) => byContent.get(key) ?? []);
    for (const path of [...paths, ...copies]) hidden.add(path);
  }
  return hidden;
}

/** Returns the hidden paths for which one of these nodes and groups has content, in order. */
export function storedSecretPaths(owners: readonly Owner[]): string[] {
  const hidden = privatePathsOf(owners);
  const all = [...new Set(owners.map(({ settings }) => settings))];
  return [...new Set(all.flatMap((settings) => [...secretsOf(settings, hidden).keys()]))].sort();
}

/** Returns the hidden paths of one node or group, which has its own settings and inherits from `lineage`. */
export function privatePathsIn(own: Owner, lineage: Lineage): ReadonlySet<string> {
  return privatePathsOf([own, ...lineage.map(({ group }) => group)]);
}

/** Returns the settings without the secrets in `secretPaths`. */
export function withoutSecrets(settings: Settings, secretPaths: ReadonlySet<string>): Settings {
  let shown = withoutSecretFiles(settings, secretPaths);
  for (const name of secretSettings)
    if (secretValue(shown, name) !== undefined && secretPaths.has(name))
      shown = withSecret(shown, name, undefined);
  return shown;
}

function withoutSecretFiles(settings: Settings, secretPaths: ReadonlySet<string>): Settings {
  const { files } = settings;
  if (files === undefined) return settings;
  const shown = Object.entries(files).map(([path, file]) => {
    if (file?.content === undefined || !secretPaths.has(path)) return [path, file] as const;
    const { content: _content, ...rest } = file;
    return [path, rest] as const;
  });
  return { ...settings, files: Object.fromEntries(shown) };
}

/** Copies secrets from `before` into `settings` where they are missing, so that a cluster file without secrets does not erase them. */
export function withKeptSecrets(
  settings: Settings | undefined,
  before: Settings | undefined,
  secretPaths: ReadonlySet<string>,
): Settings | undefined {
  let kept = withKeptFiles(settings, before, secretPaths);
  for (const name of secretSettings) {
    const secret = secretPaths.has(name) ? secretValue(before, name) : undefined;
    if (secret !== undefined && secretValue(kept, name) === undefined) kept = withSecret(kept, name, secret);
  }
  return kept;
}

function withKeptFiles(
  settings: Settings | undefined,
  before: Settings | undefined,
  secretPaths: ReadonlySet<string>,
): Settings | undefined {
  if (settings?.files === undefined || before?.files === undefined) return settings;
  let files: Record<string, NonNullable<Settings["files"]>[string]> | undefined;
  for (const [path, file] of Object.entries(settings.files)) {
    const kept = before.files[path]?.content;
    const isSilent = file !== null && (file.content ?? file.template ?? file.link) === undefined;
    if (kept === undefined || !isSilent || !secretPaths.has(path)) continue;
    files ??= { ...settings.files };
    files[path] = { ...file, content: kept };
  }
  return files === undefined ? settings : { ...settings, files };
}
