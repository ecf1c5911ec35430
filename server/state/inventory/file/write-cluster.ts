import { Document, isCollection, isScalar, Scalar, visit } from "yaml";
import { escapeControlsInLines } from "../../../../common/escape-controls.ts";
import { optionNameAndText, readOptionValue } from "../../dhcp-options/option-text.ts";
import { inBatches, mapInSlices } from "../../../base/lib/slices.ts";
import type { DescribedNode, Description } from "../../model/description.ts";
import { clientIdText, relayPortText } from "../../model/machine-identity.ts";
import { naturalOrder } from "../../../../common/natural-order.ts";
import type { DhcpOption, Group } from "../../model/node.ts";
import { isFixedAddress, mapAddresses } from "../../model/settings/link-addresses.ts";
import { privatePathsOf, withoutSecrets } from "../../model/settings/secret-files.ts";
import type { Settings } from "../../model/settings/settings.ts";
import { foldNodes, type NodeRun } from "./fold-nodes.ts";

/** The version of the form of cluster files. */
export const clusterFileVersion = 1;

/** Stands for an address that an import could not read. A file that contains it cannot be applied. */
export const unknownAddress = "unknown";

const invisible = /[\u007F-\u009F\u00AD\u061C\u200B-\u200F\u2028-\u202E\u2060-\u206F\uFEFF\uFFF9-\uFFFF]/g;

/** Collections that take more than this are written a line an item. */
const longestFlow = 100;

/**
 * Renders the inventory as a cluster file, deterministically. Without `secrets`, it omits the content of secret files,
 * machine IDs and host keys, and folds consecutive nodes into ranges.
 */
export function writeCluster(description: Description, options: { secrets: boolean }): string {
  return piecesOf(description, options).toArray().join("");
}

/** Works like `writeCluster`, for a head that keeps serving meanwhile. */
export async function writeClusterInSlices(
  description: Description,
  options: { secrets: boolean },
): Promise<string> {
  return (await mapInSlices(piecesOf(description, options), (piece) => piece)).join("");
}

function* piecesOf(
  { groups, nodes, services = [] }: Description,
  { secrets }: { secrets: boolean },
): Generator<string> {
  const hidden = secrets ? new Set<string>() : privatePathsOf([...groups, ...nodes]);
  const shown = secrets ? nodes : nodes.map((node) => withoutIdentity(node, hidden));
  const sorted = [...groups].sort((one, other) => naturalOrder(one.name, other.name));
  yield formatYaml(new Map([["version", clusterFileVersion]]));
  yield* section("groups", sorted, (group) => [group.name, groupEntry(group, hidden)]);
  yield* section("nodes", foldNodes(shown), (run) => [run.range, nodeEntry(run)]);
  yield* section("services", services, ({ name, ...fields }) => [name, new Map(Object.entries(fields))]);
}

/** Renders a top-level map a few entries at a time. An empty one is omitted. */
function* section<T>(
  key: string,
  items: readonly T[],
  entryOf: (item: T) => readonly [string, unknown],
): Generator<string> {
  const heading = `${key}:\n`;
  if (items.length > 0) yield heading;
  for (const batch of inBatches(items, 10))
    yield formatYaml(new Map([[key, new Map(batch.map(entryOf))]])).slice(heading.length);
}

function withoutIdentity(node: DescribedNode, hidden: ReadonlySet<string>): DescribedNode {
  const { machineId: _id, sshHostKey: _key, settings, ...rest } = node;
  return settings === undefined ? rest : { ...rest, settings: withoutSecrets(settings, hidden) };
}

/** Only what is said. */
function said(entries: readonly (readonly [string, unknown])[]): Map<string, unknown> {
  return new Map(entries.filter(([, value]) => value !== undefined));
}

function groupEntry(group: Group, hidden: ReadonlySet<string>): Map<string, unknown> {
  const { groups = [], settings, ...values } = group;
  return said([
    ["groups", listed(groups)],
    ...inheritedEntries(values),
    ["settings", settings === undefined ? undefined : plain(withoutSecrets(settings, hidden))],
  ]);
}

function nodeEntry({ first, count }: NodeRun): Map<string, unknown> {
  const {
    macs,
    ip,
    serial,
    uuid,
    clientIds = [],
    relayPort,
    groups,
    settings,
    machineId,
    sshHostKey,
  } = first;
  const counting = count > 1 ? "+" : "";
  return said([
    ["macs", listed(macs.map((mac) => mac + counting))],
    ["ip", ip === undefined ? unreadEntry(first) : ip + counting],
    ["serial", serial],
    ["uuid", uuid],
    ["clientIds", listed(clientIds.map(clientIdText))],
    ["relayPort", relayPort === undefined ? undefined : counted(relayPortText(relayPort), counting)],
    ["groups", listed(groups)],
    ["note", first.note],
    ...inheritedEntries(first),
    [
      "settings",
      settings && plain(mapAddresses(settings, (text) => (isFixedAddress(text) ? text + counting : text))),
    ],
    ["machineId", machineId],
    ["sshHostKey", sshHostKey],
  ]);
}

function unreadEntry({ unreadAddress }: DescribedNode): Scalar | undefined {
  if (unreadAddress === undefined) return undefined;
  const entry = new Scalar(unknownAddress);
  entry.comment = ` was ${unreadAddress.slice(0, 80).replaceAll(/[^ -~]/g, "?")}; enter the address, or delete this line to get a free one`;
  return entry;
}

/** A port whose name ends in a plus needs one more, or it would be taken for the sign of counting. */
function counted(text: string, counting: string): string {
  return counting === "" && text.endsWith("+") ? `${text}+` : text + counting;
}

function inheritedEntries(values: Omit<Group, "name">): (readonly [string, unknown])[] {
  const options = (values.options ?? []).map(optionEntry);
  return [
    ["image", values.image],
    ["loader", values.loader],
    ["kernelArguments", listed(values.kernelArguments)],
    ["omittedKernelArguments", values.omittedKernelArguments],
    ["options", options.length === 0 ? undefined : new Map(options)],
  ];
}

function listed<T>(items: readonly T[]): readonly T[] | undefined {
  return items.length === 0 ? undefined : items;
}

/** Without what JSON does not have either. */
function plain(settings: Settings): unknown {
  return JSON.parse(JSON.stringify(settings));
}

/** Several values as a list, where that says the same. */
function optionEntry(option: DhcpOption): readonly [string, string | readonly string[]] {
  const { name, value } = optionNameAndText(option);
  const items = value.split(", ");
  if (items.length === 1) return [name, value];
  const read = readOptionValue(name, items.join(","));
  const isSame = "option" in read && Buffer.compare(read.option.value, option.value) === 0;
  return [name, isSame ? items : value];
}

function formatYaml(file: ReadonlyMap<string, unknown>): string {
  const document = new Document(file, { aliasDuplicateObjects: false });
  visit(document, (_, node, path) => {
    if (isScalar(node) && typeof node.value === "string" && !isPlainText(node.value))
      node.type = "QUOTE_DOUBLE";
    // The file's own maps, and a group or node each, have lines of their own.
    if (isCollection(node) && path.filter(isCollection).length > 2 && isShort(node.toJSON()))
      node.flow = true;
    return undefined;
  });
  // Invisible characters occur only in double quotes. Escaped, they survive terminals and editors.
  return document
    .toString({ lineWidth: 0, blockQuote: "literal", flowCollectionPadding: false, doubleQuotedAsJSON: true })
    .replaceAll(invisible, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** Text that every form of YAML gives back as it was: printable, with line ends that nothing changes. */
function isPlainText(text: string): boolean {
  return (
    text !== "\n" &&
    text.search(invisible) === -1 &&
    escapeControlsInLines(text) === text &&
    /^[\n -~\u00A1-\uD7FF\uF900-\uFDCF]*$/.test(text) &&
    !/[ \t]+\n|^\s|\s$/.test(text.replace(/\n$/, ""))
  );
}

function isShort(value: unknown): boolean {
  const text = JSON.stringify(value);
  return text.length <= longestFlow && !text.includes(String.raw`\n`);
}
