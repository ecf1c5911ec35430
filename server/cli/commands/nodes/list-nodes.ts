import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import type { BriefNodeResponse } from "../../../model/responses.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatAge } from "../../../../common/time.ts";
import { phaseStyle } from "../../output/phase-style.ts";
import type { CliContext } from "../../run.ts";
import { type Column, renderTable } from "../../output/table.ts";

const text: CommandText = {
  summary: "list nodes: phase, addresses, image, hardware, heartbeat",
  description: `Lists nodes, one on a line.

PHASE is where the node stands: new (never seen to boot), then the steps of a boot in order: offered, loader, script, kernel, initrd, overlay, starting, root, up; or lost (no heartbeat for more than 8 s), down (shut down in order), failed (it said why: provision why). "up, degraded": a port of one of its bonds has no link, or a described port is not there (provision show-node says which).
JOBS, where it is said of nodes (provision drain, reboot, block, limit): how they stand to others' jobs.
DISKS, where nodes have described disks: ok, or what is worst of them (provision show-node).
NICS are the ports that the node's system has; "-" after one means that it has no link.`,
  examples: [
    ["provision list-nodes", "every node"],
    ["provision list-nodes 'n[001-004],@gpu'", "those of a range"],
    ["provision list-nodes --group compute", "those of a group; the same as the range @compute"],
    [
      "provision list-nodes --json | jq -r '.nodes[] | select(.phase != \"up\").name'",
      "names of those that are not up",
    ],
    ["watch -n 1 provision list-nodes", "a live table"],
  ],
};

/** `provision list-nodes` */
export function addListNodes(program: Command, context: CliContext): void {
  const command = define(program, "list-nodes", text)
    .argument("[range]", "nodes to list (default: all; provision help ranges)")
    .option("--group <group>", "only nodes of this group");
  act<{ group?: string }>(command, text, "reads", context, async (run, range) => {
    const { group } = run.options;
    const wanted = group === undefined ? range : range === undefined ? `@${group}` : inGroup(range, group);
    if (run.options.json === true)
      return run.json(await run.head((head) => head.call("GET /api/nodes", { range: wanted })));
    const answer = await run.head((head) => head.call("GET /api/nodes?brief=1", { range: wanted }));
    if (answer.nodes.length > 0) {
      run.terminal.out(renderTable(nodeColumns(Date.now(), answer.nodes), answer.nodes, run.terminal));
    } else if (wanted === undefined) {
      run.terminal.err("no nodes yet; try: provision add-node n001 --from-discovered");
    }
  });
}

/** Every node that the range names, less those outside the group: "&" binds to one item only. */
function inGroup(range: string, group: string): string {
  return `${range},!all!@${group}`;
}

function nodeColumns(
  nowMs: number,
  nodes: readonly BriefNodeResponse[],
): readonly Column<BriefNodeResponse>[] {
  return [
    { title: "NAME", value: (node) => node.name },
    {
      title: "PHASE",
      value: (node) => (node.linkTroubles === undefined ? node.phase : `${node.phase}, degraded`),
      style: (node) => (node.linkTroubles === undefined ? phaseStyle(node.phase) : "yellow"),
    },
    { title: "IP", value: (node) => node.ip },
    { title: "MAC", value: (node) => node.macs.join(",") || "-", least: 17 },
    { title: "GROUPS", value: (node) => node.groups.join(",") || "-", least: 7 },
    { title: "IMAGE", value: (node) => node.effectiveImage, least: 9 },
    { title: "CPU", value: cpuOf, least: 6 },
    {
      title: "MEMORY",
      value: (node) => (node.hardware === undefined ? "-" : formatBytes(node.hardware.memoryBytes)),
      align: "right",
    },
    { title: "NICS", value: nicsOf, least: 6 },
    ...(nodes.some(({ storage }) => storage !== undefined) ? [disksColumn] : []),
    ...(nodes.some(({ jobs }) => jobs !== undefined) ? [jobsColumn] : []),
    {
      title: "HEARTBEAT",
      value: (node) => (node.lastHeartbeatMs === undefined ? "-" : formatAge(node.lastHeartbeatMs, nowMs)),
      align: "right",
    },
  ];
}

/** Only where some nodes have disks. */
const disksColumn: Column<BriefNodeResponse> = {
  title: "DISKS",
  value: ({ storage }) => storage ?? "-",
  style: ({ storage }) => (storage === undefined || storage === "ok" ? "dim" : "yellow"),
  least: 8,
};

/** Only where something is said of others' jobs on some node. */
const jobsColumn: Column<BriefNodeResponse> = {
  title: "JOBS",
  value: ({ jobs }) => jobs ?? "-",
  style: ({ jobs }) => (jobs === undefined ? "dim" : "yellow"),
  least: 8,
};

function cpuOf({ hardware }: BriefNodeResponse): string {
  return hardware === undefined ? "-" : `${hardware.cpu.threads} × ${hardware.cpu.model}`;
}

function nicsOf({ hardware }: BriefNodeResponse): string {
  return hardware?.nics.map((nic) => nic.name + (nic.linkUp ? "" : "-")).join(",") || "-";
}
