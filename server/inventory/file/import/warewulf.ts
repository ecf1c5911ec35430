import { z } from "zod";
import { AppError } from "../../../lib/errors.ts";
import { parsePlacedYaml } from "../../../lib/placed-yaml.ts";
import type { DescribedNode } from "../../../model/description.ts";
import { type Imported, ImportNotes } from "./notes.ts";
import { readDevices } from "./warewulf-devices.ts";
import {
  asEntry,
  textOf,
  type Entry,
  isEmpty,
  leave,
  leaveUnknown,
  lineOf,
  type Reading,
} from "./warewulf-reading.ts";

const fileSchema = z.looseObject({
  nodeprofiles: z.record(z.string(), z.unknown()).nullish(),
  nodes: z.record(z.string(), z.unknown()).nullish(),
});

/**
 * Reads Warewulf 4's nodes.conf, of its versions from 4.2 to 4.6. Profiles become groups; of several the last one wins there and the first one here, so they change
 * their order. @throws AppError("invalid") with the line
 */
export function importWarewulf(text: string, file: string): Imported {
  const yaml = parsePlacedYaml(text, file);
  const parsed = fileSchema.safeParse(yaml.value);
  const faults =
    yaml.faults.length > 0 || parsed.success
      ? yaml.faults
      : parsed.error.issues.map((issue) => ({
          source: `${file}:${yaml.positionOf(issue.path.map(String)).line}`,
          path: [],
          message: "expected nodeprofiles: and nodes:, each with entries by name",
        }));
  if (faults.length > 0 || !parsed.success)
    throw new AppError("invalid", `${file} cannot be read`, { faults });
  const reading = { yaml, notes: new ImportNotes() };
  const { nodeprofiles, nodes } = parsed.data;
  leaveUnknown(reading, [], parsed.data, new Set(["WW_INTERNAL", "nodeprofiles", "nodes"]));
  const profiles = entriesOf(reading, "nodeprofiles", nodeprofiles ?? {});
  const groupOf = new Map<string, string>();
  for (const [name, entry] of profiles) readProfile(reading, name, entry, groupOf);
  for (const [name, entry] of entriesOf(reading, "nodes", nodes ?? {}))
    readNode(reading, { name, entry, profiles, groupOf });
  return reading.notes.result();
}

function entriesOf(reading: Reading, section: string, given: Entry): Map<string, Entry> {
  const found = new Map<string, Entry>();
  for (const [name, value] of Object.entries(given)) {
    const entry = asEntry(value ?? {});
    if (entry === undefined) leave(reading, [section, name], "is no map of settings", value);
    else found.set(name, entry);
  }
  return found;
}

/** Keys that nodes and profiles share and that are not taken over, and why. */
const reasons: Readonly<Record<string, string>> = {
  comment: "there is no place for comments: write it into the cluster file after a #",
  "cluster name": "a group says as much",
  "ipxe template": "the head has the scripts of its loaders",
  grub: "the head has the scripts of its loaders",
  "runtime overlay": "files come from templates (settings: files) when a node boots",
  "system overlay": "files come from templates (settings: files) when a node boots",
  "kernel version": "the kernel is the image's",
  "kernel override": "the kernel is the image's",
  init: "is the image's",
  root: "is where Warewulf unpacks an image; settings: root has nfs or ram",
  "asset key": "the head does not know of asset keys",
  discoverable: "unknown machines are found by themselves: provision list-discovered",
  tags: "there are no free tags: a template may ask for a node's groups",
  keys: "there are no free tags: a template may ask for a node's groups",
  ipmi: "the head does not speak to BMCs",
  resources: "there is no place for it: mounts go into /etc/fstab by a template (settings: files)",
  disks:
    "nothing is taken over that could change a disk: describe it anew (settings: disks, arrays, filesystems)",
  filesystems:
    "nothing is taken over that could change a disk: describe it anew (settings: disks, arrays, filesystems)",
};

const taken = new Set([
  "container name",
  "image name",
  "kernel args",
  "kernel",
  "profiles",
  "network devices",
  "primary network",
]);

/** What nodes and profiles share. */
function sharedValues(
  reading: Reading,
  path: readonly string[],
  entry: Entry,
): { image?: string; kernelArguments: readonly string[] } {
  for (const [key, value] of Object.entries(entry)) {
    if (taken.has(key) || isEmpty(value)) continue;
    const why = reasons[key] ?? (key.startsWith("ipmi ") ? reasons["ipmi"] : undefined);
    leave(reading, [...path, key], why ?? "is no key of Warewulf 4 that is known here", value);
  }
  const kernel = asEntry(entry["kernel"]) ?? {};
  leaveUnknown(reading, [...path, "kernel"], kernel, new Set(["args"]), "the kernel is the image's");
  const args = [entry["kernel args"], kernel["args"]]
    .flat()
    .flatMap((value) => (isEmpty(value) ? [] : textOf(value).split(/\s+/)));
  const image = entry["image name"] ?? entry["container name"];
  if (image !== undefined && image !== "" && !/^[a-z0-9][a-z0-9._-]*$/.test(textOf(image))) {
    leave(
      reading,
      [...path, "image name" in entry ? "image name" : "container name"],
      "is no name for an image: lower-case letters, digits, dots, hyphens",
      image,
    );
    return { kernelArguments: args.filter((word) => word !== "") };
  }
  return {
    ...(isEmpty(image) ? {} : { image: textOf(image) }),
    kernelArguments: args.filter((word) => word !== ""),
  };
}

function readProfile(reading: Reading, name: string, entry: Entry, groupOf: Map<string, string>): void {
  const path = ["nodeprofiles", name];
  const group = reading.notes.groupName(lineOf(reading, path), name);
  if (group === undefined) return;
  if (reading.notes.hasGroup(group)) return leave(reading, path, `there is a group ${group} above`);
  groupOf.set(name, group);
  reading.notes.setGroup({ name: group, ...sharedValues(reading, path, entry) });
}

type NodeReading = {
  name: string;
  entry: Entry;
  profiles: ReadonlyMap<string, Entry>;
  groupOf: ReadonlyMap<string, string>;
};

function readNode(reading: Reading, { name: told, entry, profiles, groupOf }: NodeReading): void {
  const path = ["nodes", told];
  const name = reading.notes.nodeName(lineOf(reading, path), told);
  if (name === undefined) return;
  if (reading.notes.node(name) !== undefined) return leave(reading, path, `there is a node ${name} above`);
  const order = profilesOf(reading, path, entry, profiles);
  const layers = [
    ...order.flatMap((profile) => {
      const layer = profiles.get(profile);
      return layer === undefined ? [] : [{ path: ["nodeprofiles", profile], entry: layer }];
    }),
    { path, entry },
  ];
  const { macs, ip, settings } = readDevices(reading, path, layers);
  const node: DescribedNode = {
    name,
    macs,
    ...(ip === undefined ? {} : { ip }),
    groups: order.toReversed().flatMap((profile) => groupOf.get(profile) ?? []),
    ...sharedValues(reading, path, entry),
    ...(settings === undefined ? {} : { settings }),
  };
  reading.notes.setNode(node);
}

/** The profiles of a node in Warewulf's order, nested ones before those that name them, without those that a later one takes away (`~NAME`). */
function profilesOf(
  reading: Reading,
  path: readonly string[],
  entry: Entry,
  profiles: ReadonlyMap<string, Entry>,
): readonly string[] {
  const order: string[] = [];
  const visited = new Set<string>();
  const visit = (at: readonly string[], from: Entry): void => {
    for (const [index, each] of listOf(from["profiles"]).entries()) {
      if (each.startsWith("~")) {
        const place = order.indexOf(each.slice(1));
        if (place !== -1) order.splice(place, 1);
        continue;
      }
      const profile = profiles.get(each);
      if (profile === undefined)
        leave(reading, [...at, "profiles", String(index)], `there is no profile ${each}`);
      else if (!visited.has(each)) {
        visited.add(each);
        visit(["nodeprofiles", each], profile);
        order.push(each);
      }
    }
  };
  visit(path, entry);
  return order;
}

function listOf(value: unknown): readonly string[] {
  return Array.isArray(value)
    ? value.map(textOf)
    : isEmpty(value)
      ? []
      : textOf(value)
          .split(",")
          .map((item) => item.trim());
}
