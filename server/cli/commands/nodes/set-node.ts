import type { Command } from "commander";
import type { UpdateNodesFlags } from "../../../api/flag-requests.ts";
import { loaderKinds } from "../../../model/arch.ts";
import { reportChange } from "../../output/changes.ts";
import { act, collect, collectList, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";
import { updateNodes } from "./inventory-calls.ts";
import { addSettingFlag, addUnsetFlag, type SettingFlags, settingValues } from "./setting-flags.ts";

const text: CommandText = {
  summary: "change nodes",
  description: `Changes the nodes in a range. A running head serves the new values immediately. A node that is up receives changed files within seconds if liveUpdates is on. It keeps its other values until it reboots or renews its DHCP lease.

Each option replaces the whole previous value, except --add-mac, --setting and --unset. Values that you do not specify stay unchanged. Lists and FIRST+ work as in add-node.`,
  examples: [
    [
      "provision set-node '@compute' --image debian-13@20261122-3f9a1c04",
      "pin every node in a group to one image version",
    ],
    ["provision set-node '@compute' --no-image", "use the image of the group, or the default image, again"],
    ["provision set-node n003 --add-mac 52:54:00:aa:00:03", "let n003 boot from an additional NIC"],
    ["provision set-node 'n[001-014]' --ip 10.0.2.1+ --dry-run", "preview a change of IP addresses"],
    ["provision set-node n007 --loader grub", "boot n007 with GRUB"],
    [
      "provision set-node n003 --setting bonds.bond0.mode=active-backup --setting bonds.bond0.ports=eth0,eth1",
      "bond the interfaces eth0 and eth1, which must be defined in the interfaces settings",
    ],
    ["provision set-node n003 --rename login1", "rename a node"],
  ],
};

type Options = {
  mac?: readonly string[];
  addMac?: readonly string[];
  uuid?: string | false;
  clientId?: readonly string[] | false;
  relayPort?: string | false;
  option?: readonly string[] | false;
  ip?: string;
  group?: readonly string[] | false;
  image?: string | false;
  loader?: string | false;
  kernelArgument?: readonly string[] | false;
  rename?: string;
} & SettingFlags;

/** `provision set-node` */
export function addSetNode(program: Command, context: CliContext): void {
  const command = define(program, "set-node", text)
    .argument("<range>", "nodes to change (see provision help ranges)")
    .option(
      "--mac <macs>",
      "replace the MAC addresses: one address, FIRST+ to increment, or a list with one per node; repeat the option for each NIC",
      collect,
    )
    .option("--add-mac <macs>", "add a MAC address; same syntax as --mac", collect)
    .option("--uuid <uuids>", "SMBIOS UUID that identifies the node, or a list with one per node")
    .option("--no-uuid", "remove the UUID")
    .option(
      "--client-id <ids>",
      "replace the DHCP client identifiers: hexadecimal or text:STRING, or a list with one per node; repeatable",
      replaceWithOne,
    )
    .option("--no-client-id", "remove all client identifiers")
    .option(
      "--relay-port <ports>",
      "switch port that identifies the node, as REMOTE/CIRCUIT from DHCP option 82 (DHCPv6: options 37 and 18), each part as text or hex:BYTES; also FIRST+ to increment the last number, or a list with one per node",
    )
    .option("--no-relay-port", "remove the switch port")
    .option("--ip <addresses>", "IP address: one address, FIRST+ to increment, or a list with one per node")
    .option("--group <groups>", "replace the groups; comma-separated or repeated", replaceList)
    .option("--no-group", "remove the nodes from all groups")
    .option("--image <image>", "image to boot, as NAME or NAME@VERSION")
    .option("--no-image", "inherit the image from the groups or the configuration")
    .option("--loader <loader>", `boot loader: ${loaderKinds.join(", ")}`)
    .option("--no-loader", "inherit the boot loader from the groups or the configuration")
    .option(
      "--kernel-argument <argument>",
      "replace the node's kernel arguments; repeat the option for each argument",
      replaceWithOne,
    )
    .option("--no-kernel-argument", "remove the kernel arguments set on the node")
    .option(
      "--option <option>",
      "replace the node's DHCP options, as NAME=VALUE (see provision help options); repeatable",
      replaceWithOne,
    )
    .option("--no-option", "remove the DHCP options set on the node")
    .option("--rename <name>", "rename the node; the range must select exactly one");
  addSettingFlag(command);
  addUnsetFlag(command);
  act<Options>(command, text, "changes", context, async (run, range = "") => {
    const changes = changesOf(run.options);
    if (Object.keys(changes).length === 0) {
      throw usageError("", "nothing to change: specify at least one option", "provision help set-node");
    }
    const request = { range, ...changes, ...(run.options.dryRun === true ? { dryRun: true } : {}) };
    const answer = await run.head((head) => updateNodes(head, request));
    return reportChange(run, { done: "changed", wouldBe: "would change" }, answer);
  });
}

function changesOf(options: Options): Omit<UpdateNodesFlags, "range" | "dryRun"> {
  const { mac, addMac, uuid, clientId, relayPort, ip, group, image, loader, kernelArgument, option, rename } =
    options;
  return {
    ...(mac === undefined ? {} : { macs: mac }),
    ...(addMac === undefined ? {} : { addMacs: addMac }),
    ...(uuid === undefined ? {} : { uuid: uuid === false ? "" : uuid }),
    ...(clientId === undefined ? {} : { clientIds: clientId === false ? [] : clientId }),
    ...(relayPort === undefined ? {} : { relayPort: relayPort === false ? "" : relayPort }),
    ...(option === undefined ? {} : { options: option === false ? [] : option }),
    ...(ip === undefined ? {} : { ip }),
    ...(group === undefined ? {} : { groups: group === false ? [] : group }),
    ...(image === undefined ? {} : { image: image === false ? "" : image }),
    ...(loader === undefined ? {} : { loader: loader === false ? "" : loader }),
    ...(kernelArgument === undefined
      ? {}
      : { kernelArguments: kernelArgument === false ? [] : kernelArgument }),
    ...(rename === undefined ? {} : { rename }),
    ...settingValues(options),
  };
}

// Commander initializes an option that has a "--no-" form to `true`, not to a list.
function replaceList(value: string, before: unknown): readonly string[] {
  return collectList(value, Array.isArray(before) ? before : undefined);
}

function replaceWithOne(value: string, before: unknown): readonly string[] {
  return collect(value, Array.isArray(before) ? before : undefined);
}
