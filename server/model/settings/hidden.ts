import type { SettingOrigin } from "./effective.ts";
import type { Lineage } from "../lineage.ts";
import type { Settings } from "./settings.ts";

/** The placeholder that is displayed instead of a secret. */
export const hiddenText = "(secret)";

/** Returns the paths of the files that the node or any of its groups marks as secret. One mark hides the content at every level. */
export function secretFiles(own: Settings | undefined, lineage: Lineage): ReadonlySet<string> {
  const layers = [own, ...lineage.map(({ group }) => group.settings)];
  return new Set(
    layers.flatMap((layer) =>
      Object.entries(layer?.files ?? {}).flatMap(([path, file]) => (file?.secret === true ? [path] : [])),
    ),
  );
}

/** Returns settings for display, without the content of secret files and the BMC password. */
export function withoutSecrets(all: Settings, secret: ReadonlySet<string>): Settings {
  const settings =
    all.bmc?.password === undefined ? all : { ...all, bmc: { ...all.bmc, password: hiddenText } };
  if (secret.size === 0 || settings.files === undefined) return settings;
  const files = Object.entries(settings.files).map(([path, file]) => [
    path,
    file?.content !== undefined && secret.has(path) ? { ...file, content: hiddenText } : file,
  ]);
  return { ...settings, files: Object.fromEntries(files) as NonNullable<Settings["files"]> };
}

/** Returns true if the setting at this path is the BMC password or the content of a secret file. */
export function isSecret(
  { path }: Pick<SettingOrigin, "path">,
  secret: Pick<ReadonlySet<string>, "has">,
): boolean {
  const [section, name = "", field] = path;
  if (section === "bmc") return name === "password";
  return section === "files" && field === "content" && secret.has(name);
}
