import { originsOf, type SettingOrigin } from "./effective.ts";
import { pathText } from "./path.ts";
import type { Settings } from "./settings.ts";

/** One value that a node or group sets itself. The value `null` removes an inherited setting. */
export type OwnSetting = Pick<SettingOrigin, "path" | "value">;

/** Returns all values that a node or group sets itself, keyed by their path in text form. */
export function ownSettings(settings: Settings = {}): ReadonlyMap<string, OwnSetting> {
  const taken = takenAway(settings).map((path): OwnSetting => ({ path, value: null }));
  const said = originsOf([{ settings, from: "" }]);
  return new Map([...said, ...taken].map((value) => [pathText(value.path), value]));
}

function takenAway(tree: object, path: readonly string[] = []): string[][] {
  return Object.entries(tree).flatMap(([key, value]: [string, unknown]) => {
    if (value === null) return [[...path, key]];
    return typeof value === "object" && !Array.isArray(value) ? takenAway(value, [...path, key]) : [];
  });
}
