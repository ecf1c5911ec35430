import { ownSettings } from "../../state/model/settings/own.ts";
import { shapeAt } from "../../state/model/settings/path.ts";
import { settingText } from "../../state/model/settings/text.ts";
import type { Settings } from "../../state/model/settings/settings.ts";

/** Formats the settings of a node or group, one per line, in the syntax of `--setting`: `bonds.bond0.mode=active-backup`. */
export function settingLines(settings: Settings | undefined): string {
  return [...ownSettings(settings)]
    .map(([place, { path, value }]) => {
      const shape = shapeAt(path);
      return `${place}=${value === null || shape === undefined ? "null" : oneLine(settingText(value, shape))}`;
    })
    .join("\n");
}

/** Shortens multi-line text to its first line and its length. */
export function oneLine(text: string): string {
  const [first = "", ...rest] = text.split("\n");
  const isWhole = rest.join("").trim() === "";
  return isWhole ? first : `${first} … (${text.length} characters)`;
}
