import { z } from "zod";
import { parseMac } from "../../lib/mac.ts";
import {
  isCleanPath,
  isSize,
  isSizeRange,
  linkNameFault,
  parseLinkAddress,
  parseRouteTarget,
  parseGateway,
} from "./words.ts";

/** Properties of a setting that its type does not imply. `shape.ts` reads them. */
export const settingHints = z.registry<{
  /** The text notation of a value that is not a string, a number, a boolean or a list of strings (`text.ts`). */
  notation?: "pairs" | "routes" | "carrier" | "bond-option";
  /** Sets of fields that exclude each other. Only the set that the nearest layer uses is inherited. */
  alternatives?: readonly (readonly string[])[];
}>();

/** Longest text of a file, in characters. */
const longestContent = 1_048_576;

function words(pattern: RegExp, expected: string) {
  return z.string({ error: `expected ${expected}` }).regex(pattern, `expected ${expected}`);
}

function read(parse: (text: string) => unknown, expected: string) {
  return z.string({ error: `expected ${expected}` }).refine((text) => parse(text) !== undefined, {
    error: ({ input }) => `${JSON.stringify(input)} is not ${expected}`,
  });
}

function choice<const T extends readonly string[]>(values: T) {
  return z.enum(values, { error: `expected one of ${values.join(", ")}` });
}

function whole(least: number, most: number, what: string) {
  const error = `expected ${what} from ${least} to ${most}`;
  return z.int(error).min(least, error).max(most, error);
}

/** A thing with fields. `readSettings` reports unknown fields. */
function thing<T extends z.ZodRawShape>(fields: T) {
  return z.strictObject(fields, {
    error: ({ code }) =>
      code === "invalid_type" ? `expected a map with keys such as ${Object.keys(fields).slice(0, 3).join(", ")}` : undefined,
  });
}

const flag = z.boolean("expected true or false");
const name = words(
  /^[a-z0-9](?:[a-z0-9_-]{0,30}[a-z0-9])?$/i,
  "a name of at most 32 letters, digits, hyphens and underscores that starts and ends with a letter or digit",
);
const linkName = z.string("expected a name").superRefine((text, context) => {
  const fault = linkNameFault(text);
  if (fault !== undefined) context.addIssue({ code: "custom", message: fault });
});
const list = <T>(item: z.ZodType<T>, what: string) => z.array(item, `expected a list of ${what}`).max(256);
const octal = words(/^[0-7]{3,4}$/, "permissions in octal such as 0644");
const oneLine = words(/^[^\p{Cc}]{1,256}$/u, "one line of text");

const addressing = {
  /** Default: `dhcp` on the link that carries the root file system, otherwise none. */
  addresses: list(
    read(
      (text) => (text === "dhcp" || text === "none" ? text : parseLinkAddress(text)),
      "dhcp, none, or an address with a prefix length such as 10.2.0.1/24",
    ),
    "addresses",
  ).exactOptional(),
  mtu: whole(68, 65_535, "an MTU").exactOptional(),
  routes: list(
    z.strictObject({
      to: read(parseRouteTarget, "default or a network such as 10.9.0.0/16"),
      via: read(parseGateway, "an address such as 10.2.0.254").exactOptional(),
      metric: whole(0, 4_294_967_295, "a metric").exactOptional(),
    }),
    "routes",
  )
    .register(settingHints, { notation: "routes" })
    .exactOptional(),
};

/** Identifies a NIC in exactly one way: by `mac`, by `card` and `port`, or by `pci`. */
const networkInterface = thing({
  mac: read(parseMac, "a MAC address such as 52:54:00:12:34:56").exactOptional(),
  /** As provision-ports.sh names cards. A ZNYX card has subsystem vendor 110d, or four identical functions behind one bridge. */
  card: words(
    /^(?:onboard|znyx(?:[2-9]|[1-9]\d+)?)$/,
    "onboard, znyx (the first four-port ZNYX card), znyx2 (the second), and so on",
  ).exactOptional(),
  /** Counted from 1, in the order of PCI addresses. */
  port: whole(1, 64, "a NIC number on the card").exactOptional(),
  pci: words(
    /^[0-9a-f]{4}:[0-9a-f]{2}:[01][0-9a-f]\.[0-7]$/,
    "a PCI address such as 0000:02:04.0",
  ).exactOptional(),
  ...addressing,
}).register(settingHints, { alternatives: [["mac"], ["card", "port"], ["pci"]] });

const bondOption = z
  .union([oneLine, z.number(), list(oneLine, "strings")], "expected a string, a number, or a list of strings")
  .register(settingHints, { notation: "bond-option" });

const bond = thing({
  /** Names of `interfaces`. */
  ports: list(linkName, "interfaces").exactOptional(),
  /** ZNYX-style redundancy groups, in place of `ports`: pairs of NICs, each connected to a different switch. */
  pairs: list(z.tuple([linkName, linkName], "expected two interfaces"), "pairs of interfaces")
    .register(settingHints, { notation: "pairs" })
    .exactOptional(),
  /** Default: active-backup. */
  mode: choice([
    "balance-rr",
    "active-backup",
    "balance-xor",
    "broadcast",
    "802.3ad",
    "balance-tlb",
    "balance-alb",
  ]).exactOptional(),
  /** Other options of the driver, with its names and values (Documentation/networking/bonding.rst). */
  options: z
    .record(
      words(/^[a-z][a-z0-9_]{0,31}$/, "an option of the bonding driver"),
      bondOption.nullable(),
      "expected options of the bonding driver",
    )
    .exactOptional(),
  /**
   * For 802.3ad: the switch forwards traffic on a port until it receives LACP, so firmware can boot through it (Arista `port-channel lacp
   * fallback`, Juniper `force-up`, Cisco `no lacp suspend-individual`, Cumulus `bond-lacp-bypass-allow`).
   */
  lacpFallback: flag.exactOptional(),
  ...addressing,
}).register(settingHints, { alternatives: [["ports"], ["pairs"]] });

const vlan = thing({
  /** An interface, a bond or a bridge. */
  parent: linkName.exactOptional(),
  id: whole(1, 4094, "a VLAN ID").exactOptional(),
  ...addressing,
});

const bridge = thing({
  ports: list(linkName, "interfaces, bonds or VLANs").exactOptional(),
  stp: flag.exactOptional(),
  ...addressing,
});

/** Selects the disks that match every given field. */
const disk = thing({
  /** As in /dev/disk/by-path, with `*` and `?` as wildcards. */
  path: oneLine.exactOptional(),
  serial: oneLine.exactOptional(),
  model: oneLine.exactOptional(),
  size: read((text) => isSizeRange(text) || undefined, "a size such as 18GB or 17GB-19GB").exactOptional(),
  bus: choice(["scsi", "sata", "nvme", "virtio"]).exactOptional(),
  rotational: flag.exactOptional(),
  /** The number of disks that must match. */
  count: whole(1, 1024, "a number of disks").exactOptional(),
});

const array = thing({
  level: z.literal([0, 1, 5, 6, 10], "expected 0, 1, 5, 6 or 10").exactOptional(),
  /** A selector that matches three disks adds three members. */
  disks: list(name, "disk selector names").exactOptional(),
  /** The share of each disk, when several arrays use the same disks. Default: the whole disk. */
  size: read(
    (text) => text === "rest" || /^(?:[1-9]\d?|100)%$/.test(text) || isSize(text) || undefined,
    "a share of each disk such as 10GB, 50% or rest",
  ).exactOptional(),
  spares: list(name, "disk selector names").exactOptional(),
  chunk: read((text) => isSize(text) || undefined, "a size such as 64KiB").exactOptional(),
  /** When to check the array: a cron expression (node-cron). */
  scrub: oneLine.exactOptional(),
});

const filesystem = thing({
  /** An array, or a single disk on which the file system gets one partition. */
  on: z
    .union(
      [z.strictObject({ array: name }), z.strictObject({ disk: name })],
      "expected {array: NAME} or {disk: NAME}",
    )
    .register(settingHints, { notation: "carrier" })
    .exactOptional(),
  type: choice(["ext4", "xfs", "btrfs", "swap"]).exactOptional(),
  label: words(
    /^[A-Za-z0-9_.-]{1,16}$/,
    "a label of at most 16 letters, digits, dots, hyphens and underscores",
  ).exactOptional(),
  options: list(words(/^[^\s,]{1,256}$/, "a mount option"), "mount options").exactOptional(),
  mode: octal.exactOptional(),
  /** Allows recreating the file system at every boot, on a disk that Provision owns. */
  scratch: flag.exactOptional(),
});

/** Needs exactly one of `template` (in the administrator's template directory) and `content`. */
const file = thing({
  template: words(
    /^[A-Za-z0-9_][\w.@+-]*(?:\/[A-Za-z0-9_][\w.@+-]*)*$/,
    "a path relative to the template directory",
  ).exactOptional(),
  content: z.string("expected text").max(longestContent, "must be at most 1 MiB of text").exactOptional(),
  mode: octal.exactOptional(),
  owner: words(/^[a-z_][a-z0-9_-]{0,31}(?::[a-z_][a-z0-9_-]{0,31})?$/, "USER or USER:GROUP").exactOptional(),
  secret: flag.exactOptional(),
}).register(settingHints, { alternatives: [["template"], ["content"]] });

const cleanPath = read(
  (text) => isCleanPath(text) || undefined,
  "a normalized absolute path (no `.`, `..`, `//`, control characters or trailing slash)",
);
const swapName = /^[a-z0-9](?:[a-z0-9_-]{0,30}[a-z0-9])?$/i;
const place = read(
  (text) => isCleanPath(text) || swapName.test(text) || undefined,
  "a mount point (a normalized absolute path) or a name for a swap area",
);
const unit = words(
  /^[A-Za-z0-9:_.\\@-]{1,240}\.(?:service|socket|timer|mount|automount|path|target|swap|slice)$/,
  "a systemd unit name with its suffix, such as ssh.service",
);

const named = <T>(key: z.ZodType<string, string>, value: z.ZodType<T>, what: string) =>
  z.record(key, value.nullable(), `expected a map of ${what}, keyed by name`).exactOptional();

/**
 * Defines every setting. The `Settings` types, inheritance, paths, help and diffs are all derived from this schema. It validates single
 * values; `inventory/validate/` checks that the settings of a node are consistent.
 */
export const settingsSchema = z.strictObject(
  {
    /** Where the root file system is: on the head (nfs, the default) or in memory (squashfs over HTTP). */
    root: choice(["nfs", "ram"]).exactOptional(),
    network: thing({
      /** The program in the image that configures the network. Default: networkd. */
      renderer: choice(["networkd", "ifupdown", "networkmanager"]).exactOptional(),
    }).exactOptional(),
    /** By the name that the NIC has in the running system. */
    interfaces: named(linkName, networkInterface, "interfaces"),
    bonds: named(linkName, bond, "bonds"),
    vlans: named(linkName, vlan, "VLANs"),
    bridges: named(linkName, bridge, "bridges"),
    disks: named(name, disk, "disks"),
    /** By name: `scratch` is /dev/md/scratch. */
    arrays: named(name, array, "arrays"),
    filesystems: named(place, filesystem, "file systems"),
    files: named(cleanPath, file, "files"),
    services: named(unit, choice(["on", "off"]), "services"),
  },
  "expected a map of settings",
);
