import { z } from "zod";
import { AppError } from "../../../lib/errors.ts";
import { type Ipv4, ipv4ToNumber, parseIpv4 } from "../../../lib/ipv4.ts";
import { type Mac, parseMac } from "../../../lib/mac.ts";
import { parsePlacedYaml, type PlacedYaml } from "../../../lib/placed-yaml.ts";
import type { DescribedNode } from "../../../model/description.ts";
import type { Interface, Settings } from "../../../model/settings/settings.ts";
import { linkNameFault } from "../../../model/settings/words.ts";
import { type Imported, ImportNotes } from "./notes.ts";

const fileSchema = z.looseObject({
  nodeprofiles: z.record(z.string(), z.unknown()).nullish(),
  nodes: z.record(z.string(), z.unknown()).nullish(),
});

/**
 * Imports the nodes.conf of Warewulf 4.2 to 4.6. Profiles become groups in reverse order, because the last profile takes
 * precedence in Warewulf and the first group does here. @throws AppError("invalid") with the line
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
          message: "expected the keys nodeprofiles and nodes, each a map keyed by name",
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
    if (entry === undefined) leave(reading, [section, name], "is not a map of settings", value);
    else found.set(name, entry);
  }
  return found;
}

/** Keys that nodes and profiles share and that are not taken over, and why. */
const reasons: Readonly<Record<string, string>> = {
  comment: "Provision has no comment field; add it to the cluster file as a # comment",
  "cluster name": "Provision has no cluster names; use a group instead",
  "ipxe template": "not needed: the head generates the boot loader scripts",
  grub: "not needed: the head generates the boot loader scripts",
  "runtime overlay":
    "Warewulf overlays are not imported; define files under settings.files, which are rendered when a node boots",
  "system overlay":
    "Warewulf overlays are not imported; define files under settings.files, which are rendered when a node boots",
  "kernel version": "nodes boot the kernel of their image",
  "kernel override": "nodes boot the kernel of their image",
  init: "nodes run the init program of their image",
  root: "is specific to Warewulf; set settings.root to nfs or ram instead",
  "asset key": "asset keys are not supported",
  discoverable: "not needed: unknown machines are discovered automatically (provision list-discovered)",
  tags: "custom tags are not supported; a template can test the node's groups instead",
  keys: "custom tags are not supported; a template can test the node's groups instead",
  ipmi: "Provision does not manage BMCs",
  resources: "resources are not supported; add mounts as systemd mount units under settings.files",
  disks:
    "settings that could modify a disk are never imported; define them under settings.disks, settings.arrays and settings.filesystems",
  filesystems:
    "settings that could modify a disk are never imported; define them under settings.disks, settings.arrays and settings.filesystems",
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
    leave(reading, [...path, key], why ?? "is not a Warewulf 4 key that the importer recognizes", value);
  }
  const kernel = asEntry(entry["kernel"]) ?? {};
  leaveUnknown(
    reading,
    [...path, "kernel"],
    kernel,
    new Set(["args"]),
    "nodes boot the kernel of their image",
  );
  const args = [entry["kernel args"], kernel["args"]]
    .flat()
    .flatMap((value) => (isEmpty(value) ? [] : textOf(value).split(/\s+/)));
  const image = entry["image name"] ?? entry["container name"];
  if (image !== undefined && image !== "" && !/^[a-z0-9][a-z0-9._-]*$/.test(textOf(image))) {
    leave(
      reading,
      [...path, "image name" in entry ? "image name" : "container name"],
      "is not a valid image name: use lower-case letters, digits, dots and hyphens",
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
  if (reading.notes.hasGroup(group))
    return leave(reading, path, `the group ${group} is already defined earlier in the file`);
  groupOf.set(name, group);
  reading.notes.setGroup({ name: group, ...sharedValues(reading, path, entry) });
}

type NodeReading = {
  name: string;
  entry: Entry;
  profiles: ReadonlyMap<string, Entry>;
  groupOf: ReadonlyMap<string, string>;
};

function readNode(reading: Reading, { name: hostName, entry, profiles, groupOf }: NodeReading): void {
  const path = ["nodes", hostName];
  const name = reading.notes.nodeName(lineOf(reading, path), hostName);
  if (name === undefined) return;
  if (reading.notes.node(name) !== undefined)
    return leave(reading, path, `the node ${name} is already defined earlier in the file`);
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

/** What says something of a node's devices: its profiles in their order, then the node itself; what comes later wins. */
type Layer = { path: readonly string[]; entry: Readonly<Record<string, unknown>> };

/** One network device with every value's place. */
type Device = Map<string, { value: unknown; path: readonly string[] }>;

/** The ports, the address and the further interfaces of a node. */
function readDevices(
  reading: Reading,
  nodePath: readonly string[],
  layers: readonly Layer[],
): { macs: readonly Mac[]; ip?: Ipv4; settings?: Settings } {
  const devices = mergedDevices(reading, layers);
  const primary = primaryOf(devices, layers);
  const macs: Mac[] = [];
  let ip: Ipv4 | undefined;
  let bootDevice: Device | undefined;
  const interfaces: Record<string, Interface> = {};
  // The port that boots comes first.
  const order = [...devices.keys()].sort((one, other) => Number(other === primary) - Number(one === primary));
  for (const name of order) {
    const device = devices.get(name) ?? new Map();
    if (isTyped(device)) {
      for (const { value, path } of device.values())
        leave(
          reading,
          path,
          "belongs to a device that is not plain Ethernet; define bonds, VLANs and bridges under settings",
          value,
        );
      continue;
    }
    leaveFields(reading, device, name === primary);
    const mac = macOf(reading, device);
    if (mac !== undefined) macs.push(mac);
    const linux = linuxNameOf(device);
    if (name !== primary) readFurther(reading, { name, device, mac, linux, nodePath, interfaces });
    else {
      bootDevice = device;
      ip = ipOf(reading, device);
      if (mac !== undefined && linux !== undefined) interfaces[linux] = { mac };
    }
  }
  // Where interfaces are described the one that boots has to be among them; by itself it needs no description.
  const settings = Object.keys(interfaces).length <= 1 ? undefined : { interfaces };
  if (settings === undefined) leaveName(reading, bootDevice);
  return {
    macs: [...new Set(macs)],
    ...(ip === undefined ? {} : { ip }),
    ...(settings === undefined ? {} : { settings }),
  };
}

function mergedDevices(reading: Reading, layers: readonly Layer[]): Map<string, Device> {
  const devices = new Map<string, Device>();
  for (const { path, entry } of layers) {
    for (const [name, given] of Object.entries(asEntry(entry["network devices"]) ?? {})) {
      const fields = asEntry(given ?? {});
      const at = [...path, "network devices", name];
      if (fields === undefined) leave(reading, at, "is not a map of settings", given);
      const device = devices.get(name) ?? new Map();
      for (const [key, value] of Object.entries(fields ?? {}))
        if (value !== "" && value !== null) device.set(key, { value, path: [...at, key] });
      devices.set(name, device);
    }
  }
  return devices;
}

/** By the node's word, the device's own, its usual name, or being the only one. */
function primaryOf(devices: ReadonlyMap<string, Device>, layers: readonly Layer[]): string | undefined {
  const named = layers
    .map(({ entry }) => entry["primary network"])
    .findLast((value) => value !== undefined && value !== "");
  if (named !== undefined && devices.has(textOf(named))) return textOf(named);
  const own = [...devices].find(([, device]) =>
    ["primary", "default"].some((key) => textOf(device.get(key)?.value) === "true"),
  );
  if (own !== undefined) return own[0];
  return devices.has("default") ? "default" : [...devices.keys()][0];
}

const known = new Set([
  "type",
  "onboot",
  "device",
  "hwaddr",
  "ipaddr",
  "netmask",
  "gateway",
  "mtu",
  "primary",
  "default",
  "ipcidr",
  "prefix",
]);

/** What is said of every device and not taken over. */
function leaveFields(reading: Reading, device: Device, isPrimary: boolean): void {
  for (const [key, { value, path }] of device) {
    if (key === "ip6addr" || key === "ipaddr6")
      leave(
        reading,
        path,
        "a node's IPv6 address is derived from the network prefix and its MAC address",
        value,
      );
    else if (key === "tags")
      leaveUnknown(
        reading,
        path,
        asEntry(value) ?? {},
        new Set(),
        "tags on network devices are not supported",
      );
    else if (key === "onboot" && textOf(value) === "false")
      leave(reading, path, "every configured interface is brought up at boot", value);
    else if (!known.has(key))
      leave(reading, path, "is not a Warewulf 4 key that the importer recognizes", value);
    else if (isPrimary && (key === "netmask" || key === "prefix" || key === "gateway" || key === "mtu"))
      leave(
        reading,
        path,
        "is a network setting; use subnet, router or options in the head's configuration",
        value,
      );
  }
}

function leaveName(reading: Reading, bootDevice: Device | undefined): void {
  const given = bootDevice?.get("device");
  if (given !== undefined)
    leave(reading, given.path, "the boot NIC keeps the name that the operating system assigns", given.value);
}

function linuxNameOf(device: Device): string | undefined {
  const name = textOf(device.get("device")?.value);
  return linkNameFault(name) === undefined ? name : undefined;
}

function isTyped(device: Device): boolean {
  return !/^(?:|ethernet)$/i.test(textOf(device.get("type")?.value));
}

function macOf(reading: Reading, device: Device): Mac | undefined {
  const given = device.get("hwaddr");
  if (given === undefined) return undefined;
  const mac = parseMac(textOf(given.value));
  if (mac === undefined) leave(reading, given.path, "is not a valid Ethernet MAC address", given.value);
  return mac;
}

function ipOf(reading: Reading, device: Device): Ipv4 | undefined {
  const given = device.get("ipaddr") ?? device.get("ipcidr");
  if (given === undefined) return undefined;
  const ip = parseIpv4(textOf(given.value).split("/")[0] ?? "");
  if (ip === undefined) leave(reading, given.path, "is not a valid IPv4 address", given.value);
  return ip;
}

type Further = {
  name: string;
  device: Device;
  mac: Mac | undefined;
  linux: string | undefined;
  nodePath: readonly string[];
  interfaces: Record<string, Interface>;
};

/** A device beside the one that boots: an interface with its address. */
function readFurther(reading: Reading, { name, device, mac, linux, nodePath, interfaces }: Further): void {
  const at = [...nodePath, "network devices", name];
  if (mac === undefined || linux === undefined || Object.hasOwn(interfaces, linux))
    return leave(reading, at, "needs hwaddr and a unique device name to be imported as an interface");
  if (Object.keys(interfaces).length === 0)
    return leave(
      reading,
      at,
      "can be imported as an interface only if the boot NIC also has hwaddr and device",
    );
  const ip = ipOf(reading, device);
  const bits = ip === undefined ? undefined : prefixOf(reading, device);
  const mtu = Number(device.get("mtu")?.value);
  const gateway = device.get("gateway");
  const via = gateway === undefined ? undefined : parseIpv4(textOf(gateway.value));
  if (gateway !== undefined && via === undefined)
    leave(reading, gateway.path, "is not a valid IPv4 address", gateway.value);
  interfaces[linux] = {
    mac,
    ...(ip === undefined || bits === undefined ? {} : { addresses: [`${ip}/${bits}`] }),
    ...(Number.isInteger(mtu) && mtu >= 68 && mtu <= 65_535 ? { mtu } : {}),
    ...(via === undefined || bits === undefined ? {} : { routes: [{ to: "default", via }] }),
  };
}

function prefixOf(reading: Reading, device: Device): number | undefined {
  const cidr = Number(
    textOf(device.get("ipcidr")?.value ?? device.get("ipaddr")?.value ?? "").split("/")[1] ??
      device.get("prefix")?.value,
  );
  if (Number.isInteger(cidr) && cidr >= 1 && cidr <= 32) return cidr;
  const given = device.get("netmask");
  const mask = parseIpv4(textOf(given?.value));
  const bits = mask === undefined ? -1 : ipv4ToNumber(mask).toString(2).replace(/0+$/, "");
  if (typeof bits === "string" && /^1+$/.test(bits)) return bits.length;
  const place = (given ?? device.get("ipaddr"))?.path ?? [];
  leave(reading, place, "an address needs a netmask such as 255.255.255.0", given?.value);
  return undefined;
}

type Entry = Readonly<Record<string, unknown>>;

/** One file being read. */
type Reading = { yaml: PlacedYaml; notes: ImportNotes };

function lineOf({ yaml }: Reading, path: readonly string[]): number {
  return yaml.positionOf(path).line;
}

/** Notes each value at a place by itself; those that are secret are not shown. */
function leave(reading: Reading, path: readonly string[], why: string, value?: unknown): void {
  const inside =
    Array.isArray(value) && value.every((item) => textOf(item) !== "") ? undefined : asRecord(value);
  if (inside !== undefined && Object.keys(inside).length > 0) {
    for (const [key, part] of Object.entries(inside)) leave(reading, [...path, key], why, part);
    return;
  }
  const isSecret = path.some((key) => /password|secret|token/i.test(key));
  const shown = Array.isArray(value) ? value.map(textOf).join(", ") : textOf(value);
  const suffix = shown === "" || isSecret ? "" : `: ${shown}`;
  reading.notes.leave(lineOf(reading, path), path.join(" > ") + suffix, why);
}

function asRecord(value: unknown): Entry | undefined {
  return typeof value === "object" && value !== null ? (value as Entry) : undefined;
}

/** A scalar as text; nothing of what is none. */
function textOf(value: unknown): string {
  return typeof value === "string" || typeof value === "number" || typeof value === "boolean"
    ? String(value)
    : "";
}

function asEntry(value: unknown): Entry | undefined {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? (value as Entry) : undefined;
}

function isEmpty(value: unknown): boolean {
  return (
    value === undefined ||
    value === null ||
    value === "" ||
    (typeof value === "object" && Object.keys(value).length === 0)
  );
}

function leaveUnknown(
  reading: Reading,
  path: readonly string[],
  entry: Entry,
  known: ReadonlySet<string>,
  why = "is not a Warewulf 4 key that the importer recognizes",
): void {
  for (const [key, value] of Object.entries(entry))
    if (!known.has(key) && !isEmpty(value)) leave(reading, [...path, key], why, value);
}
