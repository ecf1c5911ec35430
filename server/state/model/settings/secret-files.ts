import type { FileContent } from "./file-content.ts";
import { bmcSecrets } from "./hidden.ts";
import { copyKeyOf, secretKindOf } from "./secret-kinds.ts";
import type { Settings } from "./settings.ts";

type Owner = { settings?: Settings };

/** Returns the paths of all secrets in these nodes and groups: files that are marked as secret, and BMC fields such as `bmc.password`. */
export function secretPathsOf(owners: Iterable<Owner>): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const { settings } of owners) {
    for (const field of bmcSecrets) if (settings?.bmc?.[field] !== undefined) paths.add(`bmc.${field}`);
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
  for (const field of bmcSecrets) {
    const value = settings?.bmc?.[field];
    if (value !== undefined) secrets.set(`bmc.${field}`, value);
  }
  for (const [path, file] of Object.entries(settings?.files ?? {}))
    if (file?.content !== undefined && secretPaths.has(path)) secrets.set(path, file.content);
  return secrets;
}

/** Returns the paths whose content no diff shows: the marked secrets, their copies, and well-known secrets without a mark. */
export function hiddenPathsOf(owners: readonly Owner[]): ReadonlySet<string> {
  const marked = secretPathsOf(owners);
  const all = new Set(owners.map(({ settings }) => settings));
  const contents = new Set<string | undefined>();
  for (const settings of all) {
    for (const content of secretsOf(settings, marked).values()) contents.add(copyKeyOf(content));
  }
  contents.delete(undefined);
  const hidden = new Set(marked);
  for (const settings of all) {
    for (const [path, file] of Object.entries(settings?.files ?? {})) {
      if (file?.content === undefined || file.secret === false || hidden.has(path)) continue;
      if (contents.has(copyKeyOf(file.content)) || secretKindOf(path, file.content) !== undefined)
        hidden.add(path);
    }
  }
  return hidden;
}

/** Returns true if a mode in octal lets all users read a file. */
export function isPublicMode(mode: string): boolean {
  return /[4-7]$/.test(mode);
}

/** Returns the paths of the files that only their mode protects, because they do not set `secret`. */
export function privatePathsOf(owners: readonly Owner[]): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const files of new Set(owners.map(({ settings }) => settings?.files))) {
    for (const [path, file] of Object.entries(files ?? {}))
      if (file?.mode !== undefined && file.secret === undefined && !isPublicMode(file.mode)) paths.add(path);
  }
  return paths;
}

/** Returns the settings without the secrets in `secretPaths`. */
export function withoutSecrets(settings: Settings, secretPaths: ReadonlySet<string>): Settings {
  let shown = withoutSecretFiles(settings, secretPaths);
  for (const field of bmcSecrets) {
    if (shown.bmc?.[field] === undefined || !secretPaths.has(`bmc.${field}`)) continue;
    const { [field]: _secret, ...bmc } = shown.bmc;
    shown = { ...shown, bmc };
  }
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
  for (const field of bmcSecrets) {
    const secret = secretPaths.has(`bmc.${field}`) ? before?.bmc?.[field] : undefined;
    if (secret === undefined || kept?.bmc?.[field] !== undefined) continue;
    kept = { ...kept, bmc: { ...kept?.bmc, [field]: secret } };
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
