import { ownSettings } from "../../model/settings/own.ts";
import { shapeAt } from "../../model/settings/path.ts";
import { settingText } from "../../model/settings/text.ts";
import type { Settings } from "../../model/settings/settings.ts";

/** What a node or group sets itself, a line each, as `--setting` takes it: `bonds.bond0.mode=active-backup`. */
export function settingLines(settings: Settings | undefined): string {
  return [...ownSettings(settings)]
    .map(([place, { path, value }]) => {
      const shape = shapeAt(path);
      return `${place}=${value === null || shape === undefined ? "null" : oneLine(settingText(value, shape))}`;
    })
    .join("\n");
}

/** Files of several lines are told by their first one. */
export function oneLine(text: string): string {
  const [first = "", ...rest] = text.split("\n");
  const isWhole = rest.join("").trim() === "";
  return isWhole ? first : `${first} … (${text.length} characters)`;
}
