import { z } from "zod";
import { lengthError } from "../../../base/lib/limits.ts";
import { readMac } from "../../../base/lib/read-address.ts";
import { parseBmcAddress } from "./bmc-address.ts";
import { listSyntax } from "../../../base/lib/yaml-by-schema.ts";
import { fingerprintForm, fingerprintPattern } from "./tpm-fingerprint.ts";
import { timeZoneForm, timeZonePattern } from "../time-zone.ts";
import { contentError } from "./file-content.ts";
import { choice, flag, read, thing, whole, words } from "./field-types.ts";
import { limitSettings } from "./limits.ts";
import { recoverySettings } from "./recovery-schema.ts";
import { mountOptionSyntax } from "./mount-options.ts";
import {
  countedAddress,
  isCleanPath,
  isSize,
  isSizeRange,
  linkNameFault,
  parseLinkAddress,
  parseRouteTarget,
  parseGateway,
  pathLengthError,
} from "./words.ts";

/** The bonding modes, in the order of the driver's numbers for them. */
export const bondModes = [
  "balance-rr",
  "active-backup",
  "balance-xor",
  "broadcast",
  "802.3ad",
  "balance-tlb",
  "balance-alb",
] as const;

/** Properties of a setting that its type does not imply. `shape.ts` reads them. */
export const settingHints = z.registry<{
  /** The text notation of a value that is not a string, a number, a boolean or a list of strings (`text.ts`). */
  notation?: "pairs" | "routes" | "carrier" | "bond-option" | "content";
  /** Sets of fields that exclude each other, such as `ports` and `pairs`. Setting a field of one set stops inheritance of the others. */
  alternatives?: readonly (readonly string[])[];
}>();

const name = words(
  /^[a-z0-9](?:[a-z0-9_-]{0,30}[a-z0-9])?$/i,
  "a name of at most 32 letters, digits, hyphens and underscores that starts and ends with a letter or digit",
);
const linkName = z.string("expected a name").superRefine((text, context) => {
  const fault = linkNameFault(text);
  if (fault !== undefined) context.addIssue({ code: "custom", message: fault });
});
const list = <T>(item: z.ZodType<T>, what: string) =>
  z.array(item, `expected a list of ${what}`).max(256, "must have at most 256 items");
const octalText = "expected permissions in octal such as 0644";
const octal = z
  .string(octalText)
  .overwrite((text) =>
    text.replace(/^(?:0o|0(?=\d{4}$))([0-7]{3,4})$/, (_, digits: string) => digits.padStart(4, "0")),
  )
  .regex(/^[0-7]{3,4}$/, octalText);
const mountOptions = list(
  words(/^(?=[^\s\p{Cc}]{1,256}$)(?:[^,"]|"[^"]*"|"(?=[^"]*$))+$/u, "a mount option", 256),
  "mount options",
).register(listSyntax, mountOptionSyntax);
const oneLine = words(/^[^\p{Cc}]{1,256}$/u, "one line of text", 256);
const pciAddress = words(
  /^[0-9a-f]{4}:[0-9a-f]{2}:[01][0-9a-f]\.[0-7]$/,
  "a PCI address such as 0000:02:04.0",
);

const addressing = {
  /**
   * Addresses with a prefix length (`10.2.0.1/24`), `dhcp` or `none`. Default: `dhcp` on the interface that carries the
   * root file system, otherwise `none`. An address with a `+` counts up over a range of nodes, and is never stored.
   */
  addresses: list(
    read(
      (text) => (text === "dhcp" || text === "none" ? text : parseLinkAddress(countedAddress(text) ?? text)),
      "dhcp, none, or an address with a prefix length such as 10.2.0.1/24",
    ),
    "addresses",
  ).exactOptional(),
  /** The MTU in bytes. The MTU of a VLAN or bridge cannot exceed that of the interfaces below it. */
  mtu: whole(68, 65_535, "an MTU").exactOptional(),
  /** Static routes through this interface. */
  routes: list(
    z.strictObject({
      /** The destination: `default`, or a network such as `10.9.0.0/16`. */
      to: read(parseRouteTarget, "default or a network such as 10.9.0.0/16"),
      /** The address of the gateway. Omit it for a directly reachable network. */
      via: read(parseGateway, "an address such as 10.2.0.254").exactOptional(),
      /** The route metric. Lower values are preferred. */
      metric: whole(0, 4_294_967_295, "a metric").exactOptional(),
    }),
    "routes",
  )
    .register(settingHints, { notation: "routes" })
    .exactOptional(),
};

/** Identifies a NIC in exactly one way: by `mac`, by `card` and `port`, or by `pci`. */
const networkInterface = thing({
  /** Selects the NIC by MAC address, which must be one of the node's MAC addresses. */
  mac: read((text) => readMac(text).value, "a MAC address such as 52:54:00:12:34:56")
    .overwrite((text) => readMac(text).value ?? text)
    .exactOptional(),
  /**
   * Selects the NIC by card, together with `port`: `znyx` is the first four-port ZNYX card, `znyx2` the second, and
   * `onboard` covers all other NICs. A ZNYX card has subsystem vendor 110d, or four identical functions behind one bridge
   * that are not on the mainboard.
   */
  card: words(
    /^(?:onboard|znyx(?:[2-9]|[1-9]\d+)?)$/,
    "onboard, znyx (the first four-port ZNYX card), znyx2 (the second), and so on",
  ).exactOptional(),
  /** The number of the NIC on `card`, counted from 1 in the order of PCI addresses, or its number at the address `pci`. */
  port: whole(1, 64, "a NIC number on the card").exactOptional(),
  /** Selects the NIC by PCI address, such as `0000:02:04.0`. */
  pci: pciAddress.exactOptional(),
  ...addressing,
}).register(settingHints, { alternatives: [["mac"], ["card", "port"], ["pci"]] });

const bondOption = z
  .union([oneLine, z.number(), list(oneLine, "strings")], "expected a string, a number, or a list of strings")
  .register(settingHints, { notation: "bond-option" });

const bond = thing({
  /** The members of the bond: names defined under `interfaces`. */
  ports: list(linkName, "interfaces").exactOptional(),
  /**
   * ZNYX-style redundancy groups, instead of `ports`: pairs of NICs, with the two NICs of a pair connected to different
   * switches. The first NIC is the default primary.
   */
  pairs: list(z.tuple([linkName, linkName], "expected two interfaces"), "pairs of interfaces")
    .register(settingHints, { notation: "pairs" })
    .exactOptional(),
  /** The bonding mode. Default: `active-backup`. */
  mode: choice(bondModes).exactOptional(),
  /**
   * Other options of the bonding driver, with the driver's names and values (Documentation/networking/bonding.rst).
   * `miimon` defaults to 100 unless `arp_interval` is set.
   */
  options: z
    .record(
      words(/^[a-z][a-z0-9_]{0,31}$/, "an option of the bonding driver", 32),
      bondOption.nullable(),
      "expected options of the bonding driver",
    )
    .exactOptional(),
  /**
   * For 802.3ad: set to true if the switch forwards traffic before it receives LACP, so that firmware can boot through the
   * bond's NICs (Arista `port-channel lacp fallback`, Juniper `force-up`, Cisco `no lacp suspend-individual`, Cumulus
   * `bond-lacp-bypass-allow`).
   */
  lacpFallback: flag.exactOptional(),
  ...addressing,
}).register(settingHints, { alternatives: [["ports"], ["pairs"]] });

const vlan = thing({
  /** The interface, bond or bridge that carries the VLAN. Required. */
  parent: linkName.exactOptional(),
  /** The VLAN ID. Required. */
  id: whole(1, 4094, "a VLAN ID").exactOptional(),
  ...addressing,
});

const bridge = thing({
  /** The members of the bridge: interfaces, bonds or VLANs. */
  ports: list(linkName, "interfaces, bonds or VLANs").exactOptional(),
  /** Enables the Spanning Tree Protocol. Default: false. */
  stp: flag.exactOptional(),
  ...addressing,
});

const infinibandInterface = thing({
  /** Selects the card by PCI address. Without it, the name must be one that the system assigns, such as `ib0`. */
  pci: pciAddress.exactOptional(),
  /** The port of a card that has several at one PCI address, counted from 1. Default: 1. */
  port: whole(1, 8, "a port number").exactOptional(),
  /** The IPoIB transport mode. Default: `datagram`. */
  mode: choice(["datagram", "connected"]).exactOptional(),
  ...addressing,
});

/** Selects the disks that match every given field. */
const disk = thing({
  /** The name in /dev/disk/by-path, with `*` and `?` as wildcards. */
  path: oneLine.exactOptional(),
  /** The serial number of the disk. */
  serial: oneLine.exactOptional(),
  /** The model name of the disk. */
  model: oneLine.exactOptional(),
  /** The disk size: `18GB` (within 5%) or a range such as `17GB-19GB`. */
  size: read((text) => isSizeRange(text) || undefined, "a size such as 18GB or 17GB-19GB").exactOptional(),
  /** The bus that the disk is attached to. */
  bus: choice(["scsi", "sata", "nvme", "virtio"]).exactOptional(),
  /** True selects spinning disks, false selects SSDs. */
  rotational: flag.exactOptional(),
  /** The number of disks that must match. By default, the selector takes all disks that match. */
  count: whole(1, 1024, "a number of disks").exactOptional(),
});

const array = thing({
  /** The RAID level. Required. */
  level: z.literal([0, 1, 5, 6, 10], "expected 0, 1, 5, 6 or 10").exactOptional(),
  /** The members: names of selectors defined under `disks`. A selector that matches three disks adds three members. Required. */
  disks: list(name, "disk selector names").exactOptional(),
  /**
   * The space to use on each disk, when several arrays share disks: a size (`10GB`), a percentage (`50%`) or `rest`.
   * Default: the whole disk.
   */
  size: read(
    (text) => text === "rest" || /^(?:[1-9]\d?|100)%$/.test(text) || isSize(text) || undefined,
    "a share of each disk such as 10GB, 50% or rest",
  ).exactOptional(),
  /** The hot spares: names of selectors defined under `disks`. Not for RAID 0. */
  spares: list(name, "disk selector names").exactOptional(),
  /** The chunk size: a power of two of at least `4KiB`. Not for RAID 1. */
  chunk: read((text) => isSize(text) || undefined, "a size such as 64KiB").exactOptional(),
  /** When to check the array's redundancy, as a cron expression. Not for RAID 0. */
  scrub: oneLine.exactOptional(),
});

const filesystem = thing({
  /** The device: `{array: NAME}`, or `{disk: NAME}` for a single disk, on which the file system gets one partition. Required. */
  on: z
    .union(
      [z.strictObject({ array: name }), z.strictObject({ disk: name })],
      "expected {array: NAME} or {disk: NAME}",
    )
    .register(settingHints, { notation: "carrier" })
    .exactOptional(),
  /** The file system type. Required. */
  type: choice(["ext4", "xfs", "btrfs", "swap"]).exactOptional(),
  /** The file system label: at most 16 characters, 15 for swap and 12 for xfs. */
  label: words(
    /^[A-Za-z0-9_.-]{1,16}$/,
    "a label of at most 16 letters, digits, dots, hyphens and underscores",
  ).exactOptional(),
  /** Mount options, one per list item. */
  options: mountOptions.exactOptional(),
  /** The permissions of the mounted directory, in octal, such as `1777`. Not for swap. */
  mode: octal.exactOptional(),
  /**
   * Marks the data as disposable. Provision may then recreate the file system at any boot, for example if it cannot be
   * mounted, but only on disks that Provision owns. Default: false.
   */
  scratch: flag.exactOptional(),
});

const unit = words(
  /^[A-Za-z0-9:_.\\@-]{1,240}\.(?:service|socket|timer|mount|automount|path|target|swap|slice)$/,
  "a systemd unit name of at most 240 characters and its suffix, such as ssh.service",
);

/** A file system that a node mounts at boot. */
const mount = thing({
  /** What to mount, as in fstab(5). `head:/PATH` is a directory that the head exports. Required, except for tmpfs. */
  source: words(/^[^\p{Cc}]{1,1024}$/u, "a source such as files.example.org:/data", 1024).exactOptional(),
  /** The file system type. Default: `nfs` if the source has the form `HOST:/PATH`. */
  type: words(
    /^[a-z0-9][a-z0-9_.-]{0,31}$/,
    "a file system type such as nfs, lustre or tmpfs",
    32,
  ).exactOptional(),
  /** Mount options, one per list item. */
  options: mountOptions.exactOptional(),
  /** If true, the node counts as `up` only after this file system is mounted. Default: true. */
  required: flag.exactOptional(),
  /** Set to false to skip this mount. This also works for one of the head's exports. Default: true. */
  enabled: flag.exactOptional(),
});

const fileContent = z
  .union([z.string(), z.strictObject({ base64: z.string() })], "expected text, or {base64: DATA}")
  .superRefine((content, context) => {
    const message = contentError(content);
    if (message !== undefined) context.addIssue({ code: "custom", message });
  })
  .register(settingHints, { notation: "content" });

/** A file to install on a node. It needs either `template` or `content`, but not both. */
const file = thing({
  /** The template to render: a path in the head's `templates` directory, without the `.hbs` suffix. */
  template: words(
    /^[A-Za-z0-9_][\w.@+-]*(?:\/[A-Za-z0-9_][\w.@+-]*)*$/,
    "a path relative to the template directory",
  ).exactOptional(),
  /** The content of the file, at most 1 MiB: text, or `{base64: DATA}` for any bytes. It is not a template. */
  content: fileContent.exactOptional(),
  /** The permissions in octal. Default: `0644`, or `0600` for a secret file. */
  mode: octal.exactOptional(),
  /** The owner, as `USER` or `USER:GROUP`. Default: root. */
  owner: words(
    /^[a-z_][a-z0-9_-]{0,31}(?::[a-z_][a-z0-9_-]{0,31})?$/,
    "USER or USER:GROUP, each with at most 32 characters",
  ).exactOptional(),
  /**
   * Hides the content in listings, plans and the history, and omits it from exports unless secrets are requested. Default:
   * false.
   */
  secret: flag.exactOptional(),
  /** A systemd unit that a running node reloads or restarts after a live update has changed or removed the file. */
  reload: unit.exactOptional(),
}).register(settingHints, { alternatives: [["template"], ["content"]] });

const bmcAddressForms =
  "an address, a host name or an https URL, such as 10.0.9.11, 10.0.9.{ip4} or {name}-bmc";

const bmc = thing({
  /** How the head switches the power: `ipmi`, `redfish`, `wol` (Wake-on-LAN) or `command`. Default: `ipmi`. */
  driver: choice(["ipmi", "redfish", "wol", "command"]).exactOptional(),
  /**
   * The address, host name or URL of the BMC. `{name}` stands for the node's name, and `{ip3}` and `{ip4}` for the third and fourth
   * number of the node's address.
   */
  address: z
    .string({ error: `expected ${bmcAddressForms}` })
    .refine((text) => parseBmcAddress(text.replaceAll(/\{(?:name|ip3|ip4)\}/g, "1")) !== undefined, {
      // A URL with an @ contains a password, which the message must not repeat.
      error: ({ input }) =>
        String(input).includes("@")
          ? "must not contain a user or a password; set bmc.user and bmc.password"
          : (lengthError(input, 253) ?? `${JSON.stringify(input)} is not ${bmcAddressForms}`),
    })
    .exactOptional(),
  /** The port. Default: 623 for IPMI, 443 for Redfish, 9 for Wake-on-LAN. */
  port: whole(1, 65_535, "a port").exactOptional(),
  /** The MAC address of the BMC. If the node itself also sets an IPv4 `address`, DHCP gives the BMC that address. */
  mac: read((text) => readMac(text).value, "a MAC address such as 52:54:00:12:34:56")
    .overwrite((text) => readMac(text).value ?? text)
    .exactOptional(),
  /** The user name. */
  user: oneLine.exactOptional(),
  /** The password. It is never shown, and is exported only on request. On the command line, give it as `@FILE`. */
  password: words(/^(?!\(secret\)$)[^\p{Cc}]{1,256}$/u, "a password on one line", 256).exactOptional(),
  /** For Redfish: the ID of the system, if the BMC manages several. For a command: any text, such as the outlet of a PDU. */
  system: oneLine.exactOptional(),
  /** For IPMI: the cipher suite. By default, 17 is tried and then 3. */
  cipher: whole(1, 17, "a cipher suite").exactOptional(),
  /** For IPMI: the privilege level of the session. Default: `administrator`. */
  privilege: choice(["user", "operator", "administrator"]).exactOptional(),
  /** For IPMI: the BMC key (Kg), as text or in hexadecimal. It is a secret like the password. */
  kgKey: words(
    /^(?:(?:0x)?[\da-f]{40}|0x(?:[\da-f]{2}){1,20}|(?!\(secret\)$|0x)[ -~]{1,20})$/i,
    "up to 20 ASCII characters, or 0x and up to 20 bytes in hexadecimal",
  ).exactOptional(),
  /** For the driver `command`: the name of a program in the directory `power` beside the configuration file. */
  command: words(/^\w[\w.-]{0,63}$/, "the name of a program, without a directory", 64).exactOptional(),
  /** The firmware type to request for a one-time network boot. Default: that of the node's last boot, otherwise `uefi`. */
  firmware: choice(["bios", "uefi"]).exactOptional(),
  /** Keeps the serial console connected, so that its log is complete. Default: false. */
  recordConsole: flag.exactOptional(),
});

const healthCheck = thing({
  /** The shell command of a site's own check. It runs as root, and the check fails unless it exits with 0. */
  command: words(
    /^[^\p{Cc}]{1,1000}$/u,
    "a shell command on one line, of at most 1000 characters",
  ).exactOptional(),
  /** The time between two runs of the command. Default: 60. */
  intervalSeconds: whole(5, 86_400, "a number of seconds").exactOptional(),
  /** The time after which the command is killed and the check fails. Default: 30. */
  timeoutSeconds: whole(1, 600, "a number of seconds").exactOptional(),
  /** The threshold of `memory` and `disk-space` in percent, or of `clock` in seconds. */
  limit: z
    .number("expected a number")
    .min(1, "must be at least 1")
    .max(86_400, "must be at most 86400")
    .exactOptional(),
  /** Set to false to skip the check. Default: true. */
  enabled: flag.exactOptional(),
  /** Set to false to only report a failure. Default: true for a command, otherwise `health.drain` of the head's configuration. */
  drain: flag.exactOptional(),
});

const cleanPath = read(
  (text) => isCleanPath(text) || undefined,
  "a normalized absolute path (no `.`, `..`, `//`, control characters or trailing slash)",
  pathLengthError,
);
const swapName = /^[a-z0-9](?:[a-z0-9_-]{0,30}[a-z0-9])?$/i;
const place = read(
  (text) => isCleanPath(text) || swapName.test(text) || undefined,
  "a mount point (a normalized absolute path) or a name for a swap area",
  (text) => (text.startsWith("/") ? pathLengthError(text) : lengthError(text, 32)),
);

const named = <T>(key: z.ZodType<string, string>, value: z.ZodType<T>, what: string) =>
  z.record(key, value.nullable(), `expected a map of ${what}, keyed by name`).exactOptional();

/**
 * Defines every setting. The `Settings` types, inheritance, paths, help and diffs are all derived from this schema. It validates single
 * values; `inventory/validate/` checks that the settings of a node are consistent.
 */
export const settingsSchema = z.strictObject(
  {
    /** What the node starts: its image from the head (`network`) or the system on its own disk (`local`). Default: `network`. */
    boot: choice(["network", "local"]).exactOptional(),
    /** Lets a node that has used TLS boot an image version without it, and get its secrets in plain text. Default: false. */
    allowPlainBoot: flag.exactOptional(),
    /**
     * Where the root file system is: `nfs` reads the image's root file from the head, `nfs-directory` mounts the image's directory
     * instead, `ram` downloads the root file into memory, and `disk` keeps a copy of it on the node's disk. Default: `nfs`.
     */
    root: choice(["nfs", "nfs-directory", "ram", "disk"]).exactOptional(),
    /** For `root=disk`: the mount point of the file system that holds the copies. Default: the only ext4 file system on a single disk. */
    rootDisk: cleanPath.exactOptional(),
    /** The time zone: `head`, or a name such as `Europe/Vienna`. Default: `timezone` of the head's configuration. */
    timezone: words(timeZonePattern, timeZoneForm).exactOptional(),
    /** The value of `LANG`. The image must have the locale. Default: that of the image, or else `C.UTF-8`. */
    locale: words(
      /^(?:C|[a-z]{2,3}_[A-Z]{2})\.(?:UTF-8|utf8)(?:@[a-z]{1,20})?$/,
      "a UTF-8 locale such as C.UTF-8 or en_US.UTF-8",
    ).exactOptional(),
    /** Settings for the node's network configuration as a whole. */
    network: thing({
      /** The program in the image that configures the network. Default: the one that the image uses. */
      renderer: choice(["networkd", "ifupdown", "networkmanager"]).exactOptional(),
    }).exactOptional(),
    /**
     * Physical NICs, keyed by the name that each gets in the running system. Select each NIC in exactly one way: by `mac`,
     * by `card` and `port`, or by `pci`.
     */
    interfaces: named(linkName, networkInterface, "interfaces"),
    /** Bonds, keyed by interface name. Each needs either `ports` or `pairs`. */
    bonds: named(linkName, bond, "bonds"),
    /** VLAN interfaces, keyed by interface name. */
    vlans: named(linkName, vlan, "VLANs"),
    /** Bridges, keyed by interface name. */
    bridges: named(linkName, bridge, "bridges"),
    /** IP over InfiniBand interfaces, keyed by interface name. `ib0.8001` is the partition with the key 0x8001 on `ib0`. */
    infiniband: named(linkName, infinibandInterface, "InfiniBand interfaces"),
    /**
     * Disk selectors, keyed by a name that arrays and file systems refer to. A selector matches the disks that satisfy all
     * of its fields.
     */
    disks: named(name, disk, "disks"),
    /** Software RAID arrays, keyed by name. The array `scratch` is /dev/md/scratch. */
    arrays: named(name, array, "arrays"),
    /** File systems, keyed by mount point, and swap areas, keyed by name. */
    filesystems: named(place, filesystem, "file systems"),
    /** Network and memory file systems, keyed by mount point. */
    mounts: named(cleanPath, mount, "mounts"),
    /** Files to install on the node, keyed by absolute path. Each needs either `template` or `content`. */
    files: named(cleanPath, file, "files"),
    /** Health checks, keyed by name: the site's own, and changes to the built-in ones. */
    healthChecks: named(name, healthCheck, "health checks"),
    /** What users may take of the node's memory and processes. */
    limits: limitSettings.exactOptional(),
    /** How the node returns to service after a crash or a hang. */
    recovery: recoverySettings.exactOptional(),
    /** The node's part in Slurm. It takes effect after `provision slurm enable`. */
    slurm: thing({
      /** Makes the node a Slurm node. Default: true after `provision slurm enable all`, otherwise false. */
      enabled: flag.exactOptional(),
      /** Lets a Slurm node accept mexec jobs from other nodes. Default: false. */
      allowMexec: flag.exactOptional(),
      /** Exempts a Slurm node from `slurm enable --restrict-logins` and from power saving. Default: false. */
      allowLogins: flag.exactOptional(),
      /** More parameters for the node's line in slurm.conf, such as `Weight=10`. */
      parameters: z
        .array(
          words(
            /^(?!nodename=)[a-z]+=[\w.,:+@/()=-]{1,500}$/i,
            "a node parameter of slurm.conf, such as Weight=10, with a value of at most 500 characters",
          ),
          "expected a list of node parameters",
        )
        .max(32, "must have at most 32 items")
        .register(listSyntax, {
          split: (text) => text.match(/\S+/g) ?? [],
          comma: (_, next) => (/^[a-z]+=/i.test(next) ? "separates" : "joins"),
        })
        .exactOptional(),
    }).exactOptional(),
    /** systemd units to enable (`on`) or mask (`off`), keyed by unit name, such as `ssh.service`. */
    services: named(unit, choice(["on", "off"]), "services"),
    /** The management controller through which `provision power` and `provision console` reach the machine. */
    bmc: bmc.exactOptional(),
    /** How the node's TPM identifies it. */
    tpm: thing({
      /** Gives the node's secrets only to a machine with a TPM, even before one is enrolled. Default: false. */
      required: flag.exactOptional(),
      /** When a TPM is enrolled: at the `first-boot`, after an `approval`, or `never`. Default: `first-boot`. */
      enrol: choice(["first-boot", "approval", "never"]).exactOptional(),
      /** The fingerprint of the only TPM that is accepted. It takes precedence over an enrolment. */
      fingerprint: words(fingerprintPattern, fingerprintForm).exactOptional(),
    }).exactOptional(),
  },
  "expected a map of settings",
);
