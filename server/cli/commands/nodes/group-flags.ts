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
    .option("--image <image>", "image that its nodes boot, NAME or NAME@VERSION")
    .option("--no-image", "no image: the nodes' own, else the head's")
    .option("--loader <loader>", `what the firmware of its nodes starts: ${loaderKinds.join(", ")}`)
    .option("--no-loader", "no loader: the nodes' own, else the head's")
    .option(
      "--kernel-argument <argument>",
      "kernel argument of its nodes, after the image's; given once for each, replaces all",
      (value: string, before: unknown) => collect(value, Array.isArray(before) ? before : undefined),
    )
    .option("--no-kernel-argument", "no kernel arguments")
    .option(
      "--option <option>",
      "DHCP option of its nodes as NAME=VALUE (provision help options); given once for each, replaces all",
      (value: string, before: unknown) => collect(value, Array.isArray(before) ? before : undefined),
    )
    .option("--no-option", "no DHCP options")
    .option(
      "--group <groups>",
      "groups that it inherits from, with commas or given several times; the first that sets a value wins",
      (value: string, before: unknown) => collectList(value, Array.isArray(before) ? before : undefined),
    )
    .option("--no-group", "inherit from no group");
  addSettingFlag(command, "its nodes");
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
