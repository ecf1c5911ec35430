// `apply` examines each change of a site's template. An edit of one of the head's own templates passes no such check, so its result is examined here.
import { isOpen } from "../../state/inventory/file-access.ts";
import { contentOf } from "../../state/model/settings/file-content.ts";
import { secretKindOf } from "../../state/model/settings/secret-kinds.ts";
import type { EffectiveSettings, NodeFile } from "../../state/model/settings/settings.ts";
import { type SiteFiles, templatePath } from "../../state/model/site-files.ts";
import { entriesInEffect, type OwnPlaces } from "../../state/site-files/own-files.ts";

/** Nodes that get the same text share its bytes, so each result is examined once for each path. */
const kinds = new WeakMap<Uint8Array, Map<string, string | undefined>>();

export function isOwnTemplate(places: OwnPlaces, stored: SiteFiles, template: string): boolean {
  return entriesInEffect(places, stored, (path) => path === templatePath(template)).length === 0;
}

/** Returns the kind of the well-known secret in each file that all users of a node could read, although its entry does not set `secret`. */
export function unmarkedSecrets(
  { files = {} }: EffectiveSettings,
  rendered: ReadonlyMap<string, Uint8Array>,
  places: OwnPlaces,
  stored: SiteFiles,
): Map<string, string> {
  const found = new Map<string, string>();
  if (places.templates === undefined) return found;
  for (const [path, file] of Object.entries(files)) {
    const { template = "" } = file;
    const content = rendered.get(template);
    if (content === undefined || !isOpen(path, file)) continue;
    const kind = kinds
      .getOrInsertComputed(content, () => new Map())
      .getOrInsertComputed(path, () => secretKindOf(path, contentOf(content)));
    if (kind !== undefined && isOwnTemplate(places, stored, template)) found.set(path, kind);
  }
  return found;
}

/** Returns the settings with these files as secrets that only their owner can read. */
export function withSecretFiles(settings: EffectiveSettings, paths: readonly string[]): EffectiveSettings {
  if (paths.length === 0) return settings;
  const secrets = paths.map((path): [string, NodeFile] => {
    const { mode, ...file } = settings.files?.[path] ?? {};
    return [path, { ...file, secret: true, ...(mode !== undefined && { mode: `${mode.slice(0, -2)}00` }) }];
  });
  return { ...settings, files: { ...settings.files, ...Object.fromEntries(secrets) } };
}
