import { z } from "zod";
import { readOptionValue } from "../../dhcp/option-text.ts";
import { spreadIdentities } from "../identity-values.ts";
import { Faults, spreadIps, spreadMacs } from "../node-values.ts";
import { loaderKinds } from "../../model/arch.ts";
import type { DescribedNode } from "../../model/description.ts";
import { type DhcpOption, type Group, isNodeName } from "../../model/node.ts";
import { readSettings } from "../../model/settings/schema.ts";
import type { Settings } from "../../model/settings/settings.ts";

/** Tells a fault of an entry; the path is within it. */
export type Tell = (path: readonly string[], message: string) => void;

const text = z.string("expected text; put it in quotes if it looks like a number");
const word = z.union([text, z.number(), z.boolean()], "expected text").transform(String);
const texts = z.array(text, "expected a list");
const optionValue = z
  .union([word, z.array(word)], "expected a value or a list")
  .transform((value) => [value].flat().join(","));

const shared = {
  groups: texts.exactOptional(),
  image: text.exactOptional(),
  loader: z.enum(loaderKinds, `expected ${loaderKinds.join(", ")}`).exactOptional(),
  kernelArguments: z.array(word, "expected a list").exactOptional(),
  options: z
    .record(z.string(), optionValue, "expected options such as ntp-servers: 10.0.1.1")
    .exactOptional(),
  settings: z.unknown().optional(),
};
const groupSchema = z.strictObject(shared, "expected what the group sets");
const nodeSchema = z.strictObject(
  {
    ...shared,
    macs: texts.exactOptional(),
    ip: text.exactOptional(),
    uuid: text.exactOptional(),
    clientIds: texts.exactOptional(),
    relayPort: text.exactOptional(),
    machineId: z
      .string()
      .regex(/^[0-9a-f]{32}$/, "expected 32 hexadecimal digits")
      .exactOptional(),
    sshHostKey: z
      .strictObject({
        privateKey: z
          .string()
          .regex(
            /^-----BEGIN OPENSSH PRIVATE KEY-----\n[A-Za-z0-9+/=\n]+-----END OPENSSH PRIVATE KEY-----\n?$/,
            "expected an OpenSSH private key",
          ),
        publicKey: z
          .string()
          .regex(
            /^ssh-ed25519 [A-Za-z0-9+/]+=*(?: [^\n]*)?\n?$/,
            "expected an OpenSSH public key of the kind ssh-ed25519",
          ),
      })
      .exactOptional(),
  },
  "expected what the node has",
);

type NodeEntry = Partial<z.output<typeof nodeSchema>>;
type SharedEntry = Partial<z.output<typeof groupSchema>>;

/** A group as its entry has it, less what is at fault. */
export function readGroupEntry(name: string, value: unknown, tell: Tell): Group {
  if (!isNodeName(name) || name === "all")
    tell(
      [],
      `${JSON.stringify(name)} is no name for a group: lower-case letters, digits, inner hyphens, not "all"`,
    );
  const entry = readEntry(groupSchema, value, tell);
  const { groups = [] } = entry;
  return { name, ...(groups.length === 0 ? {} : { groups: unique(groups) }), ...sharedValues(entry, tell) };
}

/** The nodes of a range as their entry has them, less what is at fault. */
export function nodesOfEntry(names: readonly string[], value: unknown, tell: Tell): DescribedNode[] {
  const entry: NodeEntry = readEntry(nodeSchema, value, tell);
  if (names.length === 0) return [];
  const faults = new Faults();
  const columns = (entry.macs ?? []).map((macs, at) => spreadMacs(`macs ${at}`, macs, names, faults));
  const ips = entry.ip === undefined ? undefined : spreadIps("ip", entry.ip, names, faults);
  const { uuid, clientIds, relayPort, machineId, sshHostKey } = entry;
  const identities = spreadIdentities(
    {
      ...(uuid === undefined ? {} : { uuid }),
      ...(clientIds === undefined ? {} : { clientIds }),
      ...(relayPort === undefined ? {} : { relayPort }),
    },
    names,
    faults,
  );
  for (const {
    path: [place = ""],
    message,
  } of faults.list)
    tell(flagKeys[place] ?? place.split(" "), message);
  if (names.length > 1 && machineId !== undefined) tell(["machineId"], "is one node's, not a range's");
  if (names.length > 1 && sshHostKey !== undefined) tell(["sshHostKey"], "is one node's, not a range's");
  const values = sharedValues(entry, tell);
  const groups = unique(entry.groups ?? []);
  return names.map((name, at) => ({
    name,
    macs: columns.flatMap((column) => column?.[at] ?? []),
    ...identities[at]?.({}),
    ...(ips?.[at] === undefined ? {} : { ip: ips[at] }),
    groups,
    ...values,
    ...(machineId === undefined ? {} : { machineId }),
    ...(sshHostKey === undefined ? {} : { sshHostKey }),
  }));
}

/** Faults of identities name the flags of commands. */
const flagKeys: Readonly<Record<string, readonly string[]>> = {
  "--uuid": ["uuid"],
  "--client-id": ["clientIds"],
  "--relay-port": ["relayPort"],
};

function sharedValues(
  entry: SharedEntry,
  tell: Tell,
): Pick<Group, "image" | "loader" | "kernelArguments" | "options" | "settings"> {
  const { image, loader, kernelArguments = [] } = entry;
  const options = readOptions(entry.options ?? {}, tell);
  const settings = readSettingsOf(entry.settings, tell);
  return {
    ...(image === undefined ? {} : { image }),
    ...(loader === undefined ? {} : { loader }),
    kernelArguments,
    ...(options.length === 0 ? {} : { options }),
    ...(settings === undefined ? {} : { settings }),
  };
}

function readOptions(given: Readonly<Record<string, string>>, tell: Tell): readonly DhcpOption[] {
  const found = new Map<number, DhcpOption>();
  for (const [name, value] of Object.entries(given)) {
    const read = readOptionValue(name, value);
    if ("fault" in read) tell(["options", name], read.fault);
    else if (found.has(read.option.code)) tell(["options", name], "is set twice, by name and by number");
    else found.set(read.option.code, read.option);
  }
  return [...found.values()].sort((left, right) => left.code - right.code);
}

function readSettingsOf(value: unknown, tell: Tell): Settings | undefined {
  if (value === undefined || value === null) return undefined;
  const read = readSettings(value);
  if ("settings" in read) return Object.keys(read.settings).length === 0 ? undefined : read.settings;
  for (const { path, message } of read.faults) tell(["settings", ...path], message);
  return undefined;
}

/** The entry with what is right of it; everything else is told. An empty one sets nothing. */
function readEntry<Shape extends z.ZodRawShape>(
  schema: z.ZodObject<Shape>,
  value: unknown,
  tell: Tell,
): Partial<z.output<z.ZodObject<Shape>>> {
  const result = schema.safeParse(value ?? {});
  if (result.success) return result.data;
  for (const issue of result.error.issues) {
    const path = issue.path.map(String);
    if (issue.code !== "unrecognized_keys") tell(path, issue.message);
    else
      for (const key of issue.keys)
        tell([...path, key], `there is no such key: ${Object.keys(schema.shape).join(", ")} there are`);
  }
  const sound = Object.entries(schema.shape).flatMap(([key, type]) => {
    const part = z.safeParse(type, (Object(value) as Record<string, unknown>)[key]);
    return part.success && part.data !== undefined ? [[key, part.data]] : [];
  });
  return Object.fromEntries(sound) as Partial<z.output<z.ZodObject<Shape>>>;
}

function unique(names: readonly string[]): readonly string[] {
  return [...new Set(names)];
}
