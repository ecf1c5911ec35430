import { orUndefined } from "../../base/lib/errors.ts";
import { hyphenated, parseMac } from "../../base/lib/mac.ts";
import type { BootIdentity } from "../../state/model/boot-identity.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { isNodeName } from "../../state/model/node.ts";
import {
  cacheDirectoryOf,
  cacheName,
  type ImageBuild,
  type RackCache,
} from "../../state/model/rack-cache.ts";

/** The script languages of the supported loaders. Each name is also a script file extension and a directory (templates/DIALECT). */
export const dialects = ["ipxe", "grub", "pxelinux"] as const;

export type Dialect = (typeof dialects)[number];

export type IpFamily = "ipv4" | "ipv6";

export function familyOf(address: string): IpFamily {
  return address.includes(":") ? "ipv6" : "ipv4";
}

/** The files that a loader fetches: the kernel and initrd of an image version, and the node overlay. */
export type BootFile = "kernel" | "initrd" | "overlay";

/** The protocol that a loader uses for downloads. */
export type Via = "http" | "tftp";

/** A boot ID and the image version that this boot uses. The version stays fixed even if a newer one is built during the boot. */
export type BootReference = { bootId: string; image: Pick<ImageVersion, "name" | "version"> };

/** Builders for all URLs and paths of a boot. They contain the machine's identity and, where needed, the boot ID. */
export type BootUrls = {
  /** The head's base URL, such as `http://10.0.1.1:8080`. */
  base: string;
  script: (machine: BootIdentity) => string;
  file: (machine: BootIdentity, boot: BootReference, file: BootFile) => string;
  /** Like `file`, but in GRUB's syntax: `(PROTOCOL,SERVER)/PATH`. */
  grubFile: (via: Via, machine: BootIdentity, boot: BootReference, file: BootFile) => string;
  /** URL of the overlay for a loader that has the kernel and the initrd from a rack cache. It tells the head which version those are. */
  overlayAfterCache: (machine: BootIdentity, boot: BootReference) => string;
  /** URL of the squashfs that the initrd downloads for a root in RAM. It has no boot ID, because all boots share the file. */
  rootImage: (machine: BootIdentity, image: Pick<ImageVersion, "name" | "version">) => string;
  /** Path of the boot script for GRUB. If `machine` is undefined, it contains a variable that GRUB replaces with its MAC address. */
  grubScript: (via: Via, machine: BootIdentity | undefined) => string;
  /** Like `file`, but a TFTP URL. */
  tftpFile: (machine: BootIdentity, boot: BootReference, file: BootFile) => string;
  /** TFTP URL of a PXELINUX configuration. `via` is the protocol for the files that the configuration names. */
  pxelinuxConfig: (via: Via, machine: BootIdentity) => string;
  /** URL of a file of a one-time boot, in the syntax of a loader. */
  oneTimeFile: (
    loader: { dialect: Dialect; via: Via },
    path: OneTimePath & { machine: BootIdentity },
  ) => string;
  /** URL of the answer file of a one-time boot. It names no NIC, because it is rendered before the machine boots. */
  answerFile: (orderId: string) => string;
  /** HTTP URL of a loader, for UEFI HTTP Boot. */
  loader: (machine: BootIdentity, file: string) => string;
  /** TFTP path of a loader. */
  loaderPath: (machine: BootIdentity, file: string) => string;
  /** TFTP URL of a loader. DHCPv6 requires a URL instead of a path (RFC 5970 section 3.1). */
  tftpLoader: (machine: BootIdentity, file: string) => string;
};

/**
 * Returns the URL builders for one address of the head. Port 80 is omitted because some firmware cannot parse it. An
 * IPv6 address is put in brackets (RFC 3986 section 3.2.2).
 */
export function bootUrls(address: string, port: number): BootUrls {
  const host = familyOf(address) === "ipv6" ? `[${address}]` : address;
  const base = port === 80 ? `http://${host}` : `http://${host}:${port}`;
  const device = (via: Via): string =>
    via === "tftp" ? `(tftp,${address})` : `(http,${base.slice("http://".length)})`;
  const own = (machine: BootIdentity): string => `boot/${identitySegment(machine)}`;
  return {
    base,
    script: (machine) => `${base}/${own(machine)}/script.ipxe`,
    file: (machine, boot, file) => `${base}/${own(machine)}/${fileSegments(boot, file)}`,
    overlayAfterCache: (machine, { bootId, image }) =>
      `${base}/${own(machine)}/${bootId}/${image.name}/${image.version}/overlay`,
    rootImage: (machine, { name, version }) => `${base}/${own(machine)}/${name}/${version}/${rootImageFile}`,
    grubScript: (via, machine) =>
      `${device(via)}/${machine === undefined ? "boot/${net_default_mac}" : own(machine)}/script.grub`,
    grubFile: (via, machine, boot, file) => `${device(via)}/${own(machine)}/${fileSegments(boot, file)}`,
    tftpFile: (machine, boot, file) => `tftp://${host}/${own(machine)}/${fileSegments(boot, file)}`,
    pxelinuxConfig: (via, machine) =>
      `tftp://${host}/${own(machine)}/${via === "http" ? "loader/" : ""}pxelinux.cfg/again`,
    oneTimeFile: ({ dialect, via }, { machine, id, file }) => {
      const overTftp = dialect === "pxelinux" && via === "tftp";
      const server = dialect === "grub" ? device(via) : overTftp ? `tftp://${host}` : base;
      return `${server}/${own(machine)}/once/${id}/${file}`;
    },
    answerFile: (orderId) => `${base}/boot/once/${orderId}/answer`,
    loader: (machine, file) => `${base}/${own(machine)}/loader/${file}`,
    loaderPath: (machine, file) => `${own(machine)}/loader/${file}`,
    tftpLoader: (machine, file) => `tftp://${host}/${own(machine)}/loader/${file}`,
  };
}

/** Last segment of a root image's path. */
export const rootImageFile = "root.squashfs";

/** Returns the URL of an image file in a rack cache. It names no machine and no boot, so that all nodes share one copy. */
export function cacheUrl(
  cache: RackCache,
  image: ImageBuild,
  file: "kernel" | "initrd" | "root",
  smallInitrd?: string,
): string {
  return `http://${cacheName(cache)}${cacheDirectoryOf(image, smallInitrd)}/${file === "root" ? rootImageFile : file}`;
}

/** Returns the URLs of a boot through a rack cache. The overlay contains secrets, so it comes from the head, and must be fetched last. */
export function cachedBootUrls(
  urls: BootUrls,
  cache: RackCache,
  machine: BootIdentity,
  boot: { bootId: string; image: ImageBuild; smallInitrd?: string | undefined },
): Record<BootFile, string> {
  return {
    kernel: cacheUrl(cache, boot.image, "kernel"),
    initrd: cacheUrl(cache, boot.image, "initrd", boot.smallInitrd),
    overlay: urls.overlayAfterCache(machine, boot),
  };
}

function fileSegments({ bootId, image }: BootReference, file: BootFile): string {
  return file === "overlay" ? `${bootId}/${file}` : `${bootId}/${image.name}/${image.version}/${file}`;
}

/**
 * Returns the path segment that identifies a machine: its MAC address, such as `52-54-00-aa-00-01`. The node's name is appended (`~n012`)
 * if the MAC address is not in the inventory.
 */
function identitySegment({ mac, name }: BootIdentity): string {
  return name === undefined ? hyphenated(mac) : `${hyphenated(mac)}~${name}`;
}

/** Parses the result of `identitySegment`, for both HTTP and TFTP. Returns undefined if the segment is invalid. */
export function readIdentity(segment: string): BootIdentity | undefined {
  const [port = "", name, ...rest] = segment.split("~");
  const mac = parseMac(port);
  if (mac === undefined || rest.length > 0) return undefined;
  if (name === undefined) return { mac };
  return isNodeName(name) ? { mac, name } : undefined;
}

/** Separates the serial number that a waiting loader appends to the path of its script. iPXE escapes it, and GRUB does not. */
export function splitSerial(target: string): { path: string; serial?: string } {
  const at = target.indexOf("?serial=");
  if (at === -1) return { path: target };
  const serial = target.slice(at + "?serial=".length);
  return { path: target.slice(0, at), serial: orUndefined(() => decodeURIComponent(serial)) ?? serial };
}

/** Returns the machine of any path below `boot/IDENTITY/`, even if no such file exists. */
export function machineInPath(path: string): BootIdentity | undefined {
  return readIdentity(/^\/*boot\/([^/]{12,81})\//.exec(path)?.[1] ?? "");
}

/** A parsed path below `boot/IDENTITY/`: the machine and the file that it requests. */
export type OwnPath = {
  machine: BootIdentity;
  file:
    | { kind: "script"; dialect: Dialect }
    | { kind: "loader"; name: string }
    | { kind: "overlay"; bootId: string }
    /** `image` is a reference for the image store, in the form `name@version`. */
    | { kind: "image-file"; bootId: string; image: string; file: "kernel" | "initrd" };
};

const ownPath =
  /^\/*boot\/(?<machine>[^/]{12,81})\/(?:script\.(?<dialect>ipxe|grub)|loader\/(?<name>[A-Za-z0-9][A-Za-z0-9._-]*)|(?<bootId>[0-9a-f]{8,64})\/(?:overlay|(?<image>[a-z0-9.-]{1,64})\/(?<version>[0-9a-f.-]{1,32})\/(?<file>kernel|initrd)))$/;

/**
 * Parses `boot/IDENTITY/{script.ipxe,script.grub,loader/FILE,BOOT/overlay,BOOT/IMAGE/VERSION/{kernel,initrd}}`. Leading slashes are
 * optional. Returns undefined for any other path.
 */
export function readOwnPath(path: string): OwnPath | undefined {
  const match = ownPath.exec(path)?.groups;
  const machine = readIdentity(match?.["machine"] ?? "");
  if (match === undefined || machine === undefined) return undefined;
  const { dialect, name, bootId = "", file } = match;
  if (dialect !== undefined) return { machine, file: { kind: "script", dialect: dialect as Dialect } };
  if (name !== undefined) return { machine, file: { kind: "loader", name } };
  if (file === undefined) return { machine, file: { kind: "overlay", bootId } };
  const image = `${match["image"]}@${match["version"]}`;
  return { machine, file: { kind: "image-file", bootId, image, file: file as "kernel" | "initrd" } };
}

/**
 * A file of the one-time boot with the ID `id`. Number 0 is the program, and the initrds follow. A request for `start` uses up the order.
 * So does one for `last`, which PXELINUX loads last: padding after the initrds, or the program if there are none.
 * cloud-init's NoCloud source appends names to the answer file's URL: `user-data` is that file, and `companion` is one of the others.
 */
export type OneTimePath = {
  machine?: BootIdentity;
  id: string;
  file: number | "start" | "last" | "answer";
  companion?: string;
};

const oneTimePath =
  /^\/*boot\/(?:(?<machine>[^/]{12,81})\/)?once\/(?<id>[0-9a-f]{32})\/(?<file>\d|start|last|answer)(?:(?<=answer)\/?(?:user-data|(?<companion>meta-data|vendor-data|network-config)))?$/;

/** Parses `boot/[IDENTITY/]once/ID/FILE`. Returns undefined for any other path. */
export function readOneTimePath(path: string): OneTimePath | undefined {
  const { id, file = "", companion, machine: segment = "" } = oneTimePath.exec(path)?.groups ?? {};
  if (id === undefined) return undefined;
  const machine = readIdentity(segment);
  return {
    ...(machine && { machine }),
    ...(companion !== undefined && { companion }),
    id,
    file: file.length === 1 ? Number(file) : (file as OneTimePath["file"]),
  };
}

/** Matches the names of GRUB's configuration file: `grub.cfg-01-MAC` and `grub.cfg` (grub-core/net/net.c). */
const grubConfig = /(?:^|\/)grub\.cfg(?:-01-(?<port>[0-9a-fA-F-]{17}))?$/;
const besideLoader = /^\/*boot\/(?<machine>[^/]{12,81})\/loader\/[^/]+$/;

/**
 * Parses the path of a `grub.cfg` in any directory; returns undefined for other files. `machine` is taken from the directory or from the
 * MAC address in the file name, and is undefined if the path contains neither.
 */
export function readGrubConfig(path: string): { machine: BootIdentity | undefined } | undefined {
  const match = grubConfig.exec(path)?.groups;
  if (match === undefined) return undefined;
  const machine = readIdentity(besideLoader.exec(path)?.groups?.["machine"] ?? "");
  const mac = parseMac(match["port"] ?? "");
  return { machine: machine ?? (mac === undefined ? undefined : { mac }) };
}

const pxelinuxConfig = /(?:^|\/)pxelinux\.cfg\/(?<name>[^/]+)$/;
const ownPxelinux = /^\/*boot\/(?<machine>[^/]{12,81})\/(?<ours>loader\/)?pxelinux\.cfg\//;
const pxelinuxPort = /^01-(?<port>[0-9a-f]{2}(?:-[0-9a-f]{2}){5})$/i;

/**
 * Parses a path in `pxelinux.cfg/`. Returns undefined if the path identifies no machine, so that PXELINUX tries its next file name.
 * `via` is "http" for paths below `boot/IDENTITY/loader/`, because they come from the head's own PXELINUX, which supports HTTP.
 */
export function readPxelinuxConfig(path: string): { machine: BootIdentity; via: Via } | undefined {
  const name = pxelinuxConfig.exec(path)?.groups?.["name"];
  if (name === undefined) return undefined;
  const own = ownPxelinux.exec(path)?.groups;
  const via = own?.["ours"] === undefined ? "tftp" : "http";
  const mac = parseMac(pxelinuxPort.exec(name)?.groups?.["port"] ?? "");
  const machine = readIdentity(own?.["machine"] ?? "") ?? (mac === undefined ? undefined : { mac });
  return machine === undefined ? undefined : { machine, via };
}
