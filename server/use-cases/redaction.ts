import type { HistoryEntryResponse } from "../model/responses/changes.ts";
import type { NodeOriginsResponse } from "../model/responses/nodes.ts";
import { hiddenText, withoutSecrets } from "../model/settings/hidden.ts";
import type { Settings } from "../model/settings/settings.ts";

// Callers below `admin` see the content of no file. A file that is not marked as secret can still hold a password, and
// the mark can be on another level or be added later.

/** Returns a node or group without the content of its files. */
export function withoutFileContents<Owner extends { settings?: Settings }>(owner: Owner): Owner {
  const { settings } = owner;
  if (settings?.files === undefined) return owner;
  return { ...owner, settings: withoutSecrets(settings, new Set(Object.keys(settings.files))) };
}

export function originsWithoutFileContents({ name, values }: NodeOriginsResponse): NodeOriginsResponse {
  return {
    name,
    values: values.map((origin) =>
      /^files\..*\.content$/s.test(origin.place)
        ? { ...origin, value: hiddenText, text: hiddenText }
        : origin,
    ),
  };
}

/** Cuts each line at the first content of a file. The lines are stored as text, so the end of the content is not known. */
export function historyWithoutFileContents(entry: HistoryEntryResponse): HistoryEntryResponse {
  const cut = (line: string): string => line.replace(/(\bfiles\..*?\.content)\b.*/s, `$1 ${hiddenText}`);
  return { ...entry, summary: cut(entry.summary), lines: entry.lines.map(cut) };
}
