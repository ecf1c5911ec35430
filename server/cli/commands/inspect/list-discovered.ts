import type { Command } from "commander";
import type { DiscoveredMachineResponse } from "../../../state/model/responses/leases.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatAge } from "../../../../common/time.ts";
import type { CliContext } from "../../run.ts";
import { type Column, renderTable } from "../../output/table.ts";

const text: CommandText = {
  summary: "list unknown machines that tried to boot",
  description: `Lists machines that requested an IP address or a network boot but are not in the inventory, in the order of discovery. add-node --from-discovered uses the same order, so you can number a rack by powering on its machines one at a time.`,
  examples: [
    ["provision list-discovered", "list all unknown machines"],
    ["provision add-node n015 --from-discovered", "add the first discovered machine as n015"],
    [
      "provision add-node n016 --from-discovered=52:54:00:aa:00:07",
      "add the machine with this MAC address as n016",
    ],
  ],
};

export function addListDiscovered(program: Command, context: CliContext): void {
  const command = define(program, "list-discovered", text);
  act(command, text, "reads", context, async (run) => {
    const machines = await run.head((head) => head.list("GET /api/v1/discovered"));
    if (run.options.json === true) run.json({ machines });
    else if (machines.length === 0) run.terminal.err("no unknown machines discovered");
    else run.terminal.out(renderTable(columnsFor(machines, Date.now()), machines, run.terminal));
  });
}

/** Returns the columns. UUID and SWITCH PORT are wide and often empty, so they appear only if a machine has a value. */
function columnsFor(
  machines: readonly DiscoveredMachineResponse[],
  nowMs: number,
): readonly Column<DiscoveredMachineResponse>[] {
  return [
    { title: "MAC", value: (machine) => machine.mac },
    { title: "FIRMWARE", value: (machine) => machine.firmware ?? "-" },
    { title: "ADDRESS", value: (machine) => machine.ip ?? "-" },
    ...(machines.some(({ uuid }) => uuid !== undefined)
      ? [{ title: "UUID", value: (machine: DiscoveredMachineResponse) => machine.uuid ?? "-" }]
      : []),
    ...(machines.some(({ relayPort }) => relayPort !== undefined)
      ? [{ title: "SWITCH PORT", value: (machine: DiscoveredMachineResponse) => machine.relayPort ?? "-" }]
      : []),
    { title: "VENDOR CLASS", value: (machine) => machine.vendorClass ?? "-", least: 12 },
    { title: "FIRST SEEN", value: (machine) => formatAge(machine.firstSeenMs, nowMs), align: "right" },
    { title: "LAST SEEN", value: (machine) => formatAge(machine.lastSeenMs, nowMs), align: "right" },
  ];
}
