import type { Settings } from "./settings.ts";

type Owner = { settings?: Settings };

/** The entry that represents BMC passwords in a set of secret file paths. */
const bmcPassword = "bmc.password";

/** Returns the paths of the files that any node or group marks as secret, and `bmc.password` if any has a password. */
export function secretPathsOf(owners: Iterable<Owner>): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const { settings } of owners) {
    if (settings?.bmc?.password !== undefined) paths.add(bmcPassword);
    for (const [path, file] of Object.entries(settings?.files ?? {}))
      if (file?.secret === true) paths.add(path);
  }
  return paths;
}

/** Returns the settings without the secrets in `secretPaths`. */
export function withoutSecrets(settings: Settings, secretPaths: ReadonlySet<string>): Settings {
  const shown = withoutSecretFiles(settings, secretPaths);
  if (shown.bmc?.password === undefined || !secretPaths.has(bmcPassword)) return shown;
  const { password: _password, ...bmc } = shown.bmc;
  return { ...shown, bmc };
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

/** Copies secrets from `before` into `settings` where they are missing, so that importing an export without secrets does not erase them. */
export function withKeptSecrets(
  settings: Settings | undefined,
  before: Settings | undefined,
  secretPaths: ReadonlySet<string>,
): Settings | undefined {
  const kept = withKeptFiles(settings, before, secretPaths);
  const password = secretPaths.has(bmcPassword) ? before?.bmc?.password : undefined;
  if (password === undefined || kept?.bmc === undefined || kept.bmc.password !== undefined) return kept;
  return { ...kept, bmc: { ...kept.bmc, password } };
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
    const isSilent = file !== null && file.content === undefined && file.template === undefined;
    if (kept === undefined || !isSilent || !secretPaths.has(path)) continue;
    files ??= { ...settings.files };
    files[path] = { ...file, content: kept };
  }
  return files === undefined ? settings : { ...settings, files };
}
