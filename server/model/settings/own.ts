import { originsOf, type SettingOrigin } from "./effective.ts";
import { pathText } from "./path.ts";
import type { Settings } from "./settings.ts";

/** One thing that a layer says, `null` where it takes away what is inherited. */
export type OwnSetting = Pick<SettingOrigin, "path" | "value">;

/** All that a layer says itself, by place as people write it. */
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
