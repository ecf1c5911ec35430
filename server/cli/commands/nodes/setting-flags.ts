import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { AppError, messageOf } from "../../../lib/errors.ts";
import { collect } from "../../define.ts";

/** What `--setting` and `--unset` were given. */
export type SettingFlags = { setting?: readonly string[]; unset?: readonly string[] };

export function addSettingFlag(command: Command): void {
  command.option(
    "--setting <setting>",
    "setting as PATH=VALUE, such as bonds.bond0.mode=active-backup (see provision help settings); repeatable",
    collect,
  );
}

export function addUnsetFlag(command: Command): void {
  command.option("--unset <path>", "remove a setting, or all settings under a path; repeatable", collect);
}

/** Converts the options to request fields. Reads file content given as `files./etc/motd.content=@FILE` from this machine. */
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
