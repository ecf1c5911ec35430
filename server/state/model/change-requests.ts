import { z } from "zod";
import { readIpv4, readMac } from "../../base/lib/read-address.ts";
import { loaderKinds } from "./arch.ts";
import { parseClientId, parseStoredRelayPort, parseUuid } from "./machine-identity.ts";
import { bmcMoved, flag, text } from "./request-fields.ts";
import { readSerial } from "./serial-number.ts";
import { cleanPath, nodeFile, settingsSchema } from "./settings/schema.ts";
import type { Settings } from "./settings/settings.ts";

/** A value that differs for each node of a node range: either a list in the order of the nodes, or a sequence counting up from `start`. */
export type PerNode<T> = readonly T[] | { start: T };

function list<T>(item: z.ZodType<T>): z.ZodType<readonly T[]> {
  return z.array(item).max(10_000);
}

/** Returns a schema that parses a string with `parse`, which validates and normalizes it (a MAC address, for example). */
function branded<T>(parse: (text: string) => T | undefined, expected: string): z.ZodType<T> {
  return text.transform((input, context) => {
    const value = parse(input);
    if (value !== undefined) return value;
    context.addIssue({ code: "custom", message: `expected ${expected}` });
    return z.NEVER;
  });
}

function perNode<T>(value: z.ZodType<T>): z.ZodType<PerNode<T>> {
  return z.union([z.array(value), z.strictObject({ start: value })]);
}

const mac = branded((input) => readMac(input).value, "a MAC address");
const ip = branded((input) => readIpv4(input).value, "an IPv4 address");
const uuid = branded(parseUuid, "a UUID");
const serial = branded((input) => readSerial(input).value, "a serial number that is not a placeholder");
const clientId = branded(parseClientId, "a client identifier of 2 to 255 bytes in hexadecimal");
const relayPort = branded(
  parseStoredRelayPort,
  "REMOTE/CIRCUIT, both in hexadecimal and of at most 255 bytes",
);

const option = z.strictObject({
  code: z.int().min(0).max(255),
  hex: text.regex(/^(?:[0-9a-f]{2})*$/i, "expected bytes in hexadecimal"),
});

/** A DHCP option and the bytes of its value. */
export type OptionValue = z.output<typeof option>;

const settingPath = list(text).refine((path) => path.length > 0, "expected the path of a setting");
const settingEdit = z.discriminatedUnion("op", [
  z.strictObject({ op: z.literal("set"), path: settingPath, value: z.unknown() }),
  z.strictObject({ op: z.literal("unset"), path: settingPath }),
]);

/** Sets or removes the value at one path. The settings are validated after all edits have been applied. */
export type SettingEdit = z.output<typeof settingEdit>;

const settings: z.ZodType<Settings> = settingsSchema;

/** Fields of both nodes and groups. An absent field keeps its value, `null` unsets it, and a list replaces the old list. */
const commonFields = {
  /** The groups to inherit from. */
  groups: list(text).exactOptional(),
  addGroups: list(text)
    .exactOptional()
    .describe("Groups to join. Each comes last, or before a group that it inherits from."),
  removeGroups: list(text).exactOptional().describe("Groups to leave."),
  image: text.nullable().exactOptional(),
  loader: z.enum(loaderKinds).nullable().exactOptional(),
  kernelArguments: list(text).exactOptional(),
  addKernelArguments: list(text)
    .exactOptional()
    .describe("Kernel arguments to append after the removals, or to stop omitting."),
  removeKernelArguments: list(text)
    .exactOptional()
    .describe(
      "Kernel arguments to remove, also inherited ones. A name without a value stands for all of its values.",
    ),
  options: list(option).exactOptional(),
  /** Replaces all settings. */
  settings: settings.nullable().exactOptional(),
  /** Applied in order, after `settings`. */
  settingEdits: list(settingEdit).exactOptional(),
  nodeFiles: list(
    z.strictObject({
      path: cleanPath.describe("The path on the nodes."),
      source: text.describe("Where the contents come from, such as `keytabs/{name}`. Only errors show it."),
      contents: z
        .record(text, nodeFile.pick({ content: true, executable: true }))
        .describe("The file of each node, by the node's name."),
    }),
  )
    .exactOptional()
    .describe(
      "Files whose content differs between nodes. The request fails if a node that gets such a file has no content.",
    ),
  bmcMoved,
  privateFiles: list(text)
    .exactOptional()
    .describe(
      "The paths in `files` whose content comes from a file that other users cannot read. The request fails if all users of a node could read one that does not set `secret` and is not public already.",
    ),
  dryRun: flag,
};

const nodeFields = {
  range: text,
  /** The MAC addresses: one item per NIC. Each item holds that NIC's address for every node in the range. */
  macs: list(perNode(mac)).exactOptional(),
  /** The IPv4 addresses. Default for new nodes: the lowest free addresses outside the DHCP pool. */
  ip: perNode(ip).exactOptional(),
  uuid: z.array(uuid).readonly().nullable().exactOptional(),
  serial: z.array(serial).readonly().nullable().exactOptional(),
  /** The DHCP client identifiers. Each item is a list with one identifier for every node in the range. */
  clientIds: list(z.array(clientId).readonly()).exactOptional(),
  relayPort: perNode(relayPort).nullable().exactOptional(),
  /** One line of text. `null` or an empty text removes the note. */
  note: text.nullable().exactOptional(),
  force: flag.describe("Also assign addresses that are in use, or renumber a link with a `+`."),
  ...commonFields,
};

export const addNodesSchema = z.strictObject({
  ...nodeFields,
  /** Gives the new nodes the MAC addresses of unknown machines that tried to boot. A list selects machines; `true` takes the earliest. */
  fromDiscovered: z.union([list(mac), z.literal(true)]).exactOptional(),
  like: text
    .exactOptional()
    .describe("A node whose groups and values are copied, except those that belong to its machine."),
});

export const updateNodesSchema = z.strictObject({
  ...nodeFields,
  /** NICs to append. */
  addMacs: list(perNode(mac)).exactOptional(),
  force: flag.describe(
    "Also assign addresses that are in use, renumber a link with a `+`, or accept the other effects of a rename.",
  ),
  rename: text.exactOptional().describe("The new name, or a range with one name for each node."),
});

/** Removes the nodes in `range`. Nodes that are up are skipped unless `force` is set. */
export const removeNodesSchema = z.strictObject({ range: text, force: flag, dryRun: flag });

export const groupSchema = z.strictObject({ name: text, ...commonFields });

export const removeGroupSchema = z.strictObject({
  name: text.describe("A group, or several separated by commas."),
  force: flag.describe("Also remove a group that has members. They keep their other groups."),
  bmcMoved,
  dryRun: flag,
});

export const renameGroupSchema = z.strictObject({
  name: text,
  newName: text,
  force: flag.describe("Rename it even if that changes more than the name on nodes that are up."),
  dryRun: flag,
});

export type AddNodesRequest = z.output<typeof addNodesSchema>;
export type UpdateNodesRequest = z.output<typeof updateNodesSchema>;
export type RemoveNodesRequest = z.output<typeof removeNodesSchema>;
export type GroupRequest = z.output<typeof groupSchema>;
export type RemoveGroupRequest = z.output<typeof removeGroupSchema>;
export type RenameGroupRequest = z.output<typeof renameGroupSchema>;

export type CommonFields = Omit<GroupRequest, "name">;
export type NodeFields = Omit<AddNodesRequest, "fromDiscovered">;
