import type { Settings } from "./settings.ts";

type Owner = { settings?: Settings };

/** The paths of files that anyone calls secret: what a group says of a file holds for its nodes' text of it too. */
export function secretPathsOf(owners: Iterable<Owner>): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const { settings } of owners) {
    for (const [path, file] of Object.entries(settings?.files ?? {}))
      if (file?.secret === true) paths.add(path);
  }
  return paths;
}

/** The settings without the text of secret files. */
export function withoutSecrets(settings: Settings, secretPaths: ReadonlySet<string>): Settings {
  const { files } = settings;
  if (files === undefined) return settings;
  const shown = Object.entries(files).map(([path, file]) => {
    if (file?.content === undefined || !secretPaths.has(path)) return [path, file] as const;
    const { content: _content, ...rest } = file;
    return [path, rest] as const;
  });
  return { ...settings, files: Object.fromEntries(shown) };
}

/** The settings with the texts of secret files that they leave out, as they were before. */
export function withKeptSecrets(
  settings: Settings | undefined,
  before: Settings | undefined,
  secretPaths: ReadonlySet<string>,
): Settings | undefined {
  if (settings?.files === undefined || before?.files === undefined) return settings;
  let files: Record<string, NonNullable<Settings["files"]>[string]> | undefined;
  for (const [path, file] of Object.entries(settings.files)) {
    const kept = before.files[path]?.content;
    const isSilent = file !== null && file.content === undefined && file.template === undefined;
    if (kept === undefined || !isSilent || !secretPaths.has(path)) continue;
    files ??= { ...settings.files };
    files[path] = { ...file, content: kept };
  }
  return files === undefined ? settings : { ...settings, files };
}
