import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { AppError, messageOf } from "../../../lib/errors.ts";
import { collect } from "../../define.ts";

/** What `--setting` and `--unset` were given. */
export type SettingFlags = { setting?: readonly string[]; unset?: readonly string[] };

export function addSettingFlag(command: Command, whose: string): void {
  command.option(
    "--setting <setting>",
    `setting of ${whose} as PATH=VALUE, such as bonds.bond0.mode=active-backup (provision help settings); may be given several times`,
    collect,
  );
}

export function addUnsetFlag(command: Command, whose: string): void {
  command.option(
    "--unset <path>",
    `take a setting away from ${whose}, or all below its path; may be given several times`,
    collect,
  );
}

/** For a request. The text of a file may be in a file of this machine: `files./etc/motd.content=@motd`. */
export function settingValues({ setting, unset }: SettingFlags): {
  settings?: readonly string[];
  unset?: readonly string[];
} {
  return {
    ...(setting === undefined ? {} : { settings: setting.map(withFile) }),
    ...(unset === undefined ? {} : { unset }),
  };
}

function withFile(setting: string): string {
  const { place, file } = /^(?<place>files\.[^=]*\.content=)@(?<file>.+)$/s.exec(setting)?.groups ?? {};
  if (place === undefined || file === undefined) return setting;
  try {
    return place + readFileSync(file, "utf8");
  } catch (error) {
    throw new AppError("invalid", `cannot read ${file}: ${messageOf(error)}`, { cause: error });
  }
}
