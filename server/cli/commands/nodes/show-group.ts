import type { Command } from "commander";
import { namesOf } from "../../../../common/fold-names.ts";
import { renderFields } from "../../../../common/table.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { GroupResponse } from "../../../state/model/responses/nodes.ts";
import { allGroup, joinedGroups, lineagesOf } from "../../../state/model/lineage.ts";
import { nearestName } from "../../../state/model/nearest-name.ts";
import { argumentsText } from "../../../state/model/kernel-arguments.ts";
import { act, type CommandText, define } from "../../define.ts";
import { settingLines } from "../../output/setting-lines.ts";
import type { CliContext } from "../../run.ts";
import { briefNodes } from "../../head-lists.ts";

const text: CommandText = {
  summary: "show the members, parents and settings of a group",
  description: `Shows a group: its nodes (including those of its child groups), the groups it inherits from, and the values it sets. The content of private files is hidden.`,
  examples: [
    ["provision show-group compute", "show one group"],
    ["provision show-group compute --json", "print the group's values as JSON"],
  ],
};

const unsetAll: GroupResponse = { name: allGroup, kernelArguments: [], options: [] };

export function addShowGroup(program: Command, context: CliContext): void {
  const command = define(program, "show-group", text).argument("<group>", "name of the group");
  act(command, text, "reads", context, async (run, name = "") => {
    const { groups, nodes } = await run.head(async (head) => ({
      groups: await head.list("GET /api/v1/groups"),
      nodes: run.options.json === true ? [] : await briefNodes(head),
    }));
    const group = groups.find((each) => each.name === name) ?? (name === allGroup ? unsetAll : undefined);
    if (group === undefined) throw unknownGroup(name, groups);
    if (run.options.json === true) return run.json(group);
    const byName = new Map(groups.map(({ options: _options, ...each }) => [each.name, each]));
    const lineage = lineagesOf((each) => byName.get(each));
    const members = nodes.filter(
      (node) => name === allGroup || joinedGroups(lineage(node.groups)).includes(name),
    );
    const parents = lineage([name]).slice(1);
    const fields: [string, string][] = [
      ["name", group.name],
      ["nodes", namesOf(members) || "none"],
      ["inherits from", parents.map((each) => each.group.name).join(", ") || "none"],
      ["image", group.image ?? "-"],
      ["loader", group.loader ?? "-"],
      ["kernel arguments", argumentsText(group) || "none"],
      ["dhcp options", group.options.map((option) => `${option.name}=${option.value}`).join("\n") || "none"],
      ["settings", settingLines(group.settings) || "none"],
    ];
    run.terminal.out(renderFields(fields, run.terminal.paint));
  });
}

function unknownGroup(name: string, groups: readonly GroupResponse[]): AppError {
  const near = nearestName(
    name,
    groups.map((group) => group.name),
  );
  const hint = near === undefined ? "provision list-groups" : `provision show-group ${near}`;
  return new AppError("not-found", `group ${name} does not exist`, { hint });
}
