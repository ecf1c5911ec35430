import type { Command } from "commander";
import { type Column, renderTable } from "../../../../common/table.ts";
import type {
  DiscoveredBmcResponse,
  DiscoveredMachineResponse,
} from "../../../state/model/responses/leases.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatAge } from "../../../../common/time.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "list unknown machines that tried to boot",
  description: `Lists machines that requested an IP address or a network boot but are not in the inventory, in the order of discovery. add-node --from-discovered uses the same order, so you can number a rack by powering on its machines one at a time.

A second table lists the BMCs that requested an address and belong to no node. Assign one with the settings bmc.mac and bmc.address.`,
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
    const [machines, bmcs] = await run.head((head) =>
      Promise.all([head.list("GET /api/v1/discovered"), head.list("GET /api/v1/discovered-bmcs")]),
    );
    if (run.options.json === true) return run.json({ machines, ...(bmcs.length === 0 ? {} : { bmcs }) });
    const tables = [
      ...(machines.length === 0
        ? []
        : [renderTable(columnsFor(machines, Date.now()), machines, run.terminal)]),
      ...(bmcs.length === 0 ? [] : [renderTable(bmcColumns(Date.now()), bmcs, run.terminal)]),
    ];
    if (tables.length === 0) run.terminal.err("no unknown machines discovered");
    else run.terminal.out(tables.join("\n\n"));
  });
}

function bmcColumns(nowMs: number): readonly Column<DiscoveredBmcResponse>[] {
  return [
    { title: "BMC", value: (bmc) => bmc.mac },
    { title: "NETWORK", optional: 6, value: (bmc) => bmc.network },
    { title: "ADDRESS", optional: 4, value: (bmc) => bmc.ip ?? "-" },
    { title: "VENDOR CLASS", optional: 9, value: (bmc) => bmc.vendorClass ?? "-" },
    { title: "LAST SEEN", optional: 1, value: (bmc) => formatAge(bmc.lastSeenMs, nowMs), align: "right" },
  ];
}

/** Returns the columns. SERIAL, UUID and SWITCH PORT are wide and often empty, so they appear only if a machine has a value. */
function columnsFor(
  machines: readonly DiscoveredMachineResponse[],
  nowMs: number,
): readonly Column<DiscoveredMachineResponse>[] {
  return [
    { title: "MAC", value: (machine) => machine.mac },
    { title: "FIRMWARE", optional: 5, value: (machine) => machine.firmware ?? "-" },
    { title: "ADDRESS", optional: 4, value: (machine) => machine.ip ?? "-" },
    ...(machines.some(({ serial }) => serial !== undefined)
      ? [
          {
            title: "SERIAL",
            optional: 3,
            value: (machine: DiscoveredMachineResponse) => machine.serial ?? "-",
          },
        ]
      : []),
    ...(machines.some(({ uuid }) => uuid !== undefined)
      ? [{ title: "UUID", optional: 7, value: (machine: DiscoveredMachineResponse) => machine.uuid ?? "-" }]
      : []),
    ...(machines.some(({ relayPort, switchPort }) => (relayPort ?? switchPort) !== undefined)
      ? [
          {
            title: "SWITCH PORT",
            optional: 2,
            value: (machine: DiscoveredMachineResponse) => machine.relayPort ?? machine.switchPort ?? "-",
          },
        ]
      : []),
    { title: "VENDOR CLASS", optional: 9, value: (machine) => machine.vendorClass ?? "-" },
    {
      title: "FIRST SEEN",
      optional: 8,
      value: (machine) => formatAge(machine.firstSeenMs, nowMs),
      align: "right",
    },
    {
      title: "LAST SEEN",
      optional: 1,
      value: (machine) => formatAge(machine.lastSeenMs, nowMs),
      align: "right",
    },
  ];
}
