import { type Command, InvalidArgumentError } from "commander";
import type { AddNodesFlags } from "../../../api/flag-requests.ts";
import { readMac } from "../../../lib/read-address.ts";
import { loaderKinds } from "../../../model/arch.ts";
import { reportChange } from "../../output/changes.ts";
import { act, collect, collectList, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { addNodes } from "./inventory-calls.ts";
import { addSettingFlag, type SettingFlags, settingValues } from "./setting-flags.ts";

const text: CommandText = {
  summary: "add nodes to the inventory",
  description: `Adds nodes to the inventory. A running head serves them immediately, without a restart.

Defaults: the lowest free addresses outside the DHCP pool, no group, the default image. All values are validated first; if any is invalid, every error is listed and nothing is changed.

To add several nodes at once, give --mac, --ip and --relay-port either a comma-separated list with one value per node, or a first value followed by + to increment it for each node.`,
  examples: [
    [
      "provision add-node 'n[001-014]' --mac 52:54:00:00:00:01+ --ip 10.0.1.11+ --group compute",
      "add 14 nodes with consecutive MAC and IP addresses",
    ],
    [
      "provision add-node n020 --mac 52:54:00:aa:00:01 --mac 52:54:00:aa:00:02",
      "add one node that can boot from either of two NICs; it gets the lowest free IP address",
    ],
    [
      "provision add-node 'n[1-3]' --mac 52:54:00:00:00:0a,52:54:00:00:00:1c,52:54:00:00:00:2f",
      "add three nodes with one MAC address each",
    ],
    [
      "provision add-node 'n[001-048]' --relay-port 00:1b:21:aa:00:01/ge-0/0/1+",
      "identify 48 nodes by their switch ports, ge-0/0/1 to ge-0/0/48",
    ],
    ["provision add-node n021 --from-discovered", "add the first machine in provision list-discovered"],
    ["provision add-node 'n[001-014]' --ip 10.0.1.11+ --dry-run", "show what would be added"],
  ],
};

type Options = {
  mac?: readonly string[];
  uuid?: string;
  clientId?: readonly string[];
  relayPort?: string;
  option?: readonly string[];
  ip?: string;
  group?: readonly string[];
  image?: string;
  loader?: string;
  kernelArgument?: readonly string[];
  fromDiscovered?: readonly string[] | true;
} & SettingFlags;

/** `provision add-node` */
export function addAddNode(program: Command, context: CliContext): void {
  const command = define(program, "add-node", text)
    .argument("<names>", "host names of the new nodes (see provision help ranges)")
    .option(
      "--mac <macs>",
      "MAC address: one address, FIRST+ to increment, or a list with one per node; repeat the option for each NIC",
      collect,
    )
    .option("--uuid <uuids>", "SMBIOS UUID that identifies the node, or a list with one per node")
    .option(
      "--client-id <ids>",
      "DHCP client identifier or DHCPv6 DUID that identifies the node, in hexadecimal or as text:STRING, or a list with one per node; repeatable",
      collect,
    )
    .option(
      "--relay-port <ports>",
      "switch port that identifies the node, as REMOTE/CIRCUIT from DHCP option 82 (DHCPv6: options 37 and 18), each part as text or hex:BYTES; also FIRST+ to increment the last number, or a list with one per node",
    )
    .option(
      "--ip <addresses>",
      "IP address: one address, FIRST+ to increment, or a list with one per node (default: the lowest free address outside the DHCP pool)",
    )
    .option(
      "--group <groups>",
      "groups to join, comma-separated or repeated; earlier groups take precedence",
      collectList,
    )
    .option(
      "--image <image>",
      "image to boot, as NAME or NAME@VERSION (default: from the groups, then the configuration)",
    )
    .option(
      "--loader <loader>",
      `boot loader: ${loaderKinds.join(", ")} (default: from the groups, then the configuration)`,
    )
    .option(
      "--kernel-argument <argument>",
      "kernel argument, appended to those of the image and the groups; repeatable",
      collect,
    )
    .option(
      "--option <option>",
      "DHCP option as NAME=VALUE (see provision help options); repeatable",
      collect,
    )
    .option(
      "--from-discovered [macs]",
      "use machines from provision list-discovered: those with the given comma-separated MAC addresses, or else as many as needed in the order of discovery",
      discoveredMacs,
    );
  addSettingFlag(command);
  act<Options>(command, text, "changes", context, async (run, range = "") => {
    const { options } = run;
    const request: AddNodesFlags = {
      range,
      ...(options.mac === undefined ? {} : { macs: options.mac }),
      ...(options.uuid === undefined ? {} : { uuid: options.uuid }),
      ...(options.clientId === undefined ? {} : { clientIds: options.clientId }),
      ...(options.relayPort === undefined ? {} : { relayPort: options.relayPort }),
      ...(options.option === undefined ? {} : { options: options.option }),
      ...(options.ip === undefined ? {} : { ip: options.ip }),
      ...(options.group === undefined ? {} : { groups: options.group }),
      ...(options.image === undefined ? {} : { image: options.image }),
      ...(options.loader === undefined ? {} : { loader: options.loader }),
      ...(options.kernelArgument === undefined ? {} : { kernelArguments: options.kernelArgument }),
      ...(options.fromDiscovered === undefined ? {} : { fromDiscovered: options.fromDiscovered }),
      ...settingValues(options),
      ...(options.dryRun === true ? { dryRun: true } : {}),
    };
    const answer = await run.head((head) => addNodes(head, request));
    return reportChange(run, { done: "added", wouldBe: "would add" }, answer);
  });
}

/** The flag's value is optional, so the word after it may be meant as the range. */
function discoveredMacs(value: string): readonly string[] {
  const macs = value.split(",").map((item) => item.trim());
  if (macs.every((mac) => readMac(mac).value !== undefined)) return macs;
  throw new InvalidArgumentError("Expected MAC addresses. Put the node names before this option.");
}
