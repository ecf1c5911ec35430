import type { Command } from "commander";
import type { GroupFlags } from "../../../api/flag-requests.ts";
import { loaderKinds } from "../../../model/arch.ts";
import { collect, collectList } from "../../define.ts";
import { addSettingFlag, type SettingFlags, settingValues } from "./setting-flags.ts";

/** What add-group and set-group can set. */
export type GroupOptions = {
  image?: string | false;
  loader?: string | false;
  kernelArgument?: readonly string[] | false;
  option?: readonly string[] | false;
  group?: readonly string[] | false;
} & SettingFlags;

export function addGroupFlags(command: Command): void {
  command
    .option("--image <image>", "image for the group's nodes, as NAME or NAME@VERSION")
    .option("--no-image", "unset the group's image")
    .option("--loader <loader>", `boot loader for the group's nodes: ${loaderKinds.join(", ")}`)
    .option("--no-loader", "unset the group's boot loader")
    .option(
      "--kernel-argument <argument>",
      "kernel argument, appended to those of the image; repeatable; replaces the group's previous list",
      (value: string, before: unknown) => collect(value, Array.isArray(before) ? before : undefined),
    )
    .option("--no-kernel-argument", "remove the group's kernel arguments")
    .option(
      "--option <option>",
      "DHCP option as NAME=VALUE (see provision help options); repeatable; replaces the group's previous list",
      (value: string, before: unknown) => collect(value, Array.isArray(before) ? before : undefined),
    )
    .option("--no-option", "remove the group's DHCP options")
    .option(
      "--group <groups>",
      "parent groups to inherit from, comma-separated or repeated; earlier groups take precedence",
      (value: string, before: unknown) => collectList(value, Array.isArray(before) ? before : undefined),
    )
    .option("--no-group", "remove all parent groups");
  addSettingFlag(command);
}

export function groupValues({
  image,
  loader,
  kernelArgument,
  option,
  group,
  ...settings
}: GroupOptions): Omit<GroupFlags, "name" | "dryRun"> {
  return {
    ...(image === undefined ? {} : { image: image === false ? "" : image }),
    ...(loader === undefined ? {} : { loader: loader === false ? "" : loader }),
    ...(kernelArgument === undefined
      ? {}
      : { kernelArguments: kernelArgument === false ? [] : kernelArgument }),
    ...(group === undefined ? {} : { groups: group === false ? [] : group }),
    ...settingValues(settings),
    ...(option === undefined ? {} : { options: option === false ? [] : option }),
  };
}
