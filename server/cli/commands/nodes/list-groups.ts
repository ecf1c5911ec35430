import type { Command } from "commander";
import { foldNames } from "../../../../common/fold-names.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { renderTable } from "../../output/table.ts";
import { lineagesOf } from "../../../model/lineage.ts";

const text: CommandText = {
  summary: "list groups with their members and values",
  description:
    "Lists all groups with their nodes, parent groups, image, boot loader, kernel arguments and DHCP options. Use provision show-group to see the settings of a group.",
  examples: [
    ["provision list-groups", "list all groups"],
    ["provision list-groups --json", "print the values of all groups as JSON"],
  ],
};

/** `provision list-groups` */
export function addListGroups(program: Command, context: CliContext): void {
  const command = define(program, "list-groups", text);
  act(command, text, "reads", context, async (run) => {
    const { answer, nodes } = await run.head(async (head) => ({
      answer: await head.call("GET /api/groups"),
      nodes: run.options.json === true ? [] : (await head.call("GET /api/nodes?brief=1")).nodes,
    }));
    if (run.options.json === true) {
      run.json(answer);
      return;
    }
    if (answer.groups.length === 0) {
      run.terminal.err("no groups yet; try: provision add-group compute");
      return;
    }
    const byName = new Map(answer.groups.map(({ options: _options, ...group }) => [group.name, group]));
    const lineage = lineagesOf((name) => byName.get(name));
    const rows = answer.groups.map((group) => ({
      ...group,
      nodes: nodes
        .filter((node) => lineage(node.groups).some((each) => each.group.name === group.name))
        .map((node) => node.name),
    }));
    const columns = [
      { title: "NAME", value: (row: (typeof rows)[number]) => row.name },
      {
        title: "COUNT",
        value: (row: (typeof rows)[number]) => String(row.nodes.length),
        align: "right" as const,
      },
      { title: "NODES", value: (row: (typeof rows)[number]) => foldNames(row.nodes) || "-", least: 10 },
      { title: "PARENTS", value: (row: (typeof rows)[number]) => row.groups?.join(",") ?? "-", least: 7 },
      { title: "IMAGE", value: (row: (typeof rows)[number]) => row.image ?? "-", least: 9 },
      { title: "LOADER", value: (row: (typeof rows)[number]) => row.loader ?? "-" },
      {
        title: "KERNEL ARGUMENTS",
        value: (row: (typeof rows)[number]) => row.kernelArguments.join(" ") || "-",
        least: 16,
      },
      {
        title: "DHCP OPTIONS",
        value: (row: (typeof rows)[number]) =>
          row.options.map(({ name, value }) => `${name}=${value}`).join(" ") || "-",
        least: 12,
      },
    ];
    run.terminal.out(renderTable(columns, rows, run.terminal));
  });
}
