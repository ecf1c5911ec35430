import { type Ipv4, ipv4ToNumber, parseIpv4 } from "../../../lib/ipv4.ts";
import { type Mac, parseMac } from "../../../lib/mac.ts";
import type { Interface, Settings } from "../../../model/settings/settings.ts";
import { linkNameFault } from "../../../model/settings/words.ts";
import { asEntry, textOf, leave, leaveUnknown, type Reading } from "./warewulf-reading.ts";

/** What says something of a node's devices: its profiles in their order, then the node itself; what comes later wins. */
type Layer = { path: readonly string[]; entry: Readonly<Record<string, unknown>> };

/** One network device with every value's place. */
type Device = Map<string, { value: unknown; path: readonly string[] }>;

/** The ports, the address and the further interfaces of a node. */
export function readDevices(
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
          "is of a device that is not plain Ethernet: describe bonds, VLANs and bridges in settings",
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
      if (fields === undefined) leave(reading, at, "is no map of settings", given);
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
  const told = layers
    .map(({ entry }) => entry["primary network"])
    .findLast((value) => value !== undefined && value !== "");
  if (told !== undefined && devices.has(textOf(told))) return textOf(told);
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
      leave(reading, path, "a node's IPv6 address is made of its network and its MAC address", value);
    else if (key === "tags")
      leaveUnknown(reading, path, asEntry(value) ?? {}, new Set(), "there are no tags of devices");
    else if (key === "onboot" && textOf(value) === "false")
      leave(reading, path, "what is described is brought up", value);
    else if (!known.has(key)) leave(reading, path, "is no key of Warewulf 4 that is known here", value);
    else if (isPrimary && (key === "netmask" || key === "prefix" || key === "gateway" || key === "mtu"))
      leave(
        reading,
        path,
        "is of the network: subnet, router and options in the head's configuration",
        value,
      );
  }
}

function leaveName(reading: Reading, bootDevice: Device | undefined): void {
  const given = bootDevice?.get("device");
  if (given !== undefined)
    leave(reading, given.path, "the port that boots has the name that the system gives it", given.value);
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
  if (mac === undefined) leave(reading, given.path, "is no Ethernet address", given.value);
  return mac;
}

function ipOf(reading: Reading, device: Device): Ipv4 | undefined {
  const given = device.get("ipaddr") ?? device.get("ipcidr");
  if (given === undefined) return undefined;
  const ip = parseIpv4(textOf(given.value).split("/")[0] ?? "");
  if (ip === undefined) leave(reading, given.path, "is no IPv4 address", given.value);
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
    return leave(reading, at, "needs hwaddr and a device of its own to become an interface");
  if (Object.keys(interfaces).length === 0)
    return leave(
      reading,
      at,
      "becomes an interface only where the port that boots has hwaddr and device too",
    );
  const ip = ipOf(reading, device);
  const bits = ip === undefined ? undefined : prefixOf(reading, device);
  const mtu = Number(device.get("mtu")?.value);
  const gateway = device.get("gateway");
  const via = gateway === undefined ? undefined : parseIpv4(textOf(gateway.value));
  if (gateway !== undefined && via === undefined)
    leave(reading, gateway.path, "is no IPv4 address", gateway.value);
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
