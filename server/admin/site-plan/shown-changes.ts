import { isUtf8 } from "node:buffer";
import type { Group } from "../../state/model/node.ts";
import type { SiteFileChange } from "../../state/model/responses/changes.ts";
import { hiddenText } from "../../state/model/settings/hidden.ts";
import {
  bytesOf,
  keepsMode,
  kindOf,
  modeOf,
  type SiteEntry,
  templatePath,
} from "../../state/model/site-files.ts";
import type { EntryChange } from "../../state/site-files/proposal.ts";
import { secretKindOf } from "../../state/model/settings/secret-kinds.ts";

/** Has the path of each template in use, and is true for those of secret files. */
export type TemplateUses = ReadonlyMap<string, boolean>;

/** `secret` has the paths of the nodes' secret files. */
export function templateUses(
  directories: readonly Record<"groups" | "nodes", () => readonly Pick<Group, "settings">[]>[],
  secret: ReadonlySet<string>,
): TemplateUses {
  const uses = new Map<string, boolean>();
  for (const directory of directories) {
    for (const { settings } of [...directory.groups(), ...directory.nodes()]) {
      for (const [path, file] of Object.entries(settings?.files ?? {})) {
        if (typeof file?.template !== "string") continue;
        const template = templatePath(file.template);
        uses.set(template, uses.get(template) === true || secret.has(path));
      }
    }
  }
  return uses;
}

export function isSecretEntry(entry: SiteEntry, uses: TemplateUses): boolean {
  const { path, base64 = "" } = entry;
  return (
    entry.private === true ||
    uses.get(path) === true ||
    path.startsWith("slurmctld.d/") ||
    [bytesOf(entry).toString(), { base64 }].some((content) => secretKindOf(path, content) !== undefined)
  );
}

/** Returns a change as a plan shows it, without secrets. */
export function shownChange({ path, before, after }: EntryChange, uses: TemplateUses): SiteFileChange {
  const versions = [before, after].filter((entry) => entry !== undefined);
  // For the other files, `private` only hides the text.
  const [was, is] = versions.map(
    (entry) => `0${modeOf(keepsMode(path) ? entry : { ...entry, private: false }).toString(8)}`,
  );
  const shown: SiteFileChange = {
    path,
    change: before === undefined ? "added" : after === undefined ? "removed" : "changed",
    ...(was !== undefined && is !== undefined && was !== is && { mode: { before: was, after: is } }),
  };
  // Only the file that uses a template can mark it as secret, so an unused one may be secret too.
  const isUnused = kindOf(path) === "template" && !uses.has(path);
  if (isUnused || versions.some((entry) => isSecretEntry(entry, uses))) return { ...shown, hidden: "secret" };
  if (versions.map(bytesOf).some((bytes) => bytes.includes(0) || !isUtf8(bytes)))
    return { ...shown, hidden: "binary" };
  return {
    ...shown,
    ...(before && { before: displayedContent(before) }),
    ...(after && { after: displayedContent(after) }),
  };
}

function displayedContent(entry: SiteEntry): string {
  if (entry.link !== undefined) return `link to ${entry.link}\n`;
  const text = bytesOf(entry).toString();
  return kindOf(entry.path) === "template" ? text : withoutPasswords(text);
}

/** Hides the values of keys such as JobCompPass and EnergyIPMIPassword, and the passwords in URLs. */
export function withoutPasswords(text: string): string {
  return text
    .replaceAll(/(pass(?:word)?[ \t]*=[ \t]*)(?:"[^"\n]*"|\S+)/gi, `$1${hiddenText}`)
    .replaceAll(/(:\/\/[^\s:/@]*:)[^\s/@]+@/g, `$1${hiddenText}@`);
}
