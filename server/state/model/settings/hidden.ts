import type { SettingOrigin } from "./effective.ts";
import type { Settings } from "./settings.ts";

/** The placeholder that is displayed instead of a secret. */
export const hiddenText = "(secret)";

/** The fields of the `bmc` setting that are secrets. */
export const bmcSecrets = ["password", "kgKey"] as const;

/** Returns settings for display, without the content of secret files and the BMC's secrets. */
export function withoutSecrets(all: Settings, secret: ReadonlySet<string>): Settings {
  let settings = all;
  for (const field of bmcSecrets)
    if (all.bmc?.[field] !== undefined)
      settings = { ...settings, bmc: { ...settings.bmc, [field]: hiddenText } };
  if (secret.size === 0 || settings.files === undefined) return settings;
  const files = Object.entries(settings.files).map(([path, file]) => [
    path,
    file?.content !== undefined && secret.has(path) ? { ...file, content: hiddenText } : file,
  ]);
  return { ...settings, files: Object.fromEntries(files) as NonNullable<Settings["files"]> };
}

/** Returns true if the setting at this path is a secret of the BMC or the content of a secret file. */
export function isSecret(
  { path }: Pick<SettingOrigin, "path">,
  secret: Pick<ReadonlySet<string>, "has">,
): boolean {
  const [section, name = "", field] = path;
  if (section === "bmc") return bmcSecrets.some((each) => each === name);
  return section === "files" && field === "content" && secret.has(name);
}
