import { clipped } from "../../../base/lib/limits.ts";
import type { BmcSetting } from "../../../state/model/responses/bmc.ts";
import { refused } from "../failures.ts";
import { secretName } from "../recording.ts";
import { valueAt } from "./replies.ts";
import type { Resources } from "./resources.ts";

const most = { settings: 5000, text: 200 };

/** Returns the BIOS settings of a system, without its passwords. */
export async function readBiosSettings(system: unknown, resources: Resources): Promise<BmcSetting[]> {
  const attributes = valueAt(await resources.follow(valueAt(system, "Bios"), "Bios"), "Attributes");
  const settings = Object.entries(typeof attributes === "object" ? (attributes ?? {}) : {})
    .filter(([name, value]) => value !== null && !secretName.test(name))
    .map(([name, value]) => ({
      name: clipped(name.trim(), most.text),
      value: clipped(formatSetting(value), most.text),
    }));
  if (settings.length === 0) throw refused("the BMC lists no BIOS settings");
  if (settings.length > most.settings) resources.omit(`only the first ${most.settings} settings were read`);
  return settings.slice(0, most.settings);
}

/** The schema allows only simple values, but some BMCs send a list, or an object that also has the default and the choices. */
function formatSetting(setting: unknown): string {
  const [, value = setting] =
    Object.entries(Object(setting) as object).find(([key]) => /^(?:current_?)?value$/i.test(key)) ?? [];
  if (typeof value === "string") return value.trim();
  return JSON.stringify(value, (name, inner: unknown) => (secretName.test(name) ? undefined : inner));
}
