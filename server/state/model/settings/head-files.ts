import type { Settings } from "./settings.ts";

/** Returns true if only rendering shows whether the settings are valid, because they have a template, a link or a time zone. */
export function usesHeadFiles(settings: Settings | undefined): boolean {
  if (settings?.timezone !== undefined) return true;
  return Object.values(settings?.files ?? {}).some((file) => (file?.template ?? file?.link) !== undefined);
}
