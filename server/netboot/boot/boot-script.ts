import { assertNever } from "../../base/lib/assert.ts";
import type { BootIdentity } from "../../state/model/boot-identity.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { imageNameOf } from "../../state/model/image-reference.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { OneTimeOrder } from "../../state/model/one-time-boot.ts";
import { cacheName, type RackCache } from "../../state/model/rack-cache.ts";
import {
  type BootFile,
  type BootReference,
  type BootUrls,
  cachedBootUrls,
  type Dialect,
  type IpFamily,
  type OneTimePath,
  type Via,
} from "./boot-urls.ts";
import { bootInterface, scriptArguments, scriptWords } from "./command-line.ts";

/**
 * Describes the loader that requests a boot script: its script language, protocol (HTTP for iPXE) and IP version. All URLs in the script
 * use the same protocol and IP version, because the firmware may have only an IPv4 or only an IPv6 address.
 */
export type ScriptClient = {
  dialect: Dialect;
  via: Via;
  family: IpFamily;
  /** The machine's serial number, if the loader has reported it. */
  serial?: string | undefined;
};

export const ipxeClient: ScriptClient = { dialect: "ipxe", via: "http", family: "ipv4" };

/** The response to a loader's request for its boot script. */
export type ScriptResponse =
  | {
      kind: "boot";
      machine: BootIdentity;
      node: ClusterNode;
      image: ImageVersion;
      bootId: string;
      arguments: readonly string[];
      /** The rack cache that the loader tries before the head. */
      cache?: RackCache | undefined;
      /** The ID of the small initrd in that cache. Without it, the script names the whole initrd there. */
      smallInitrd?: string | undefined;
    }
  | { kind: "busy"; machine: BootIdentity; node: ClusterNode; before: number; seconds: number }
  | { kind: "denied"; machine: BootIdentity; reason: string; seconds: number }
  | { kind: "no-image"; machine: BootIdentity; node: ClusterNode; reference: string }
  | { kind: "wrong-architecture"; machine: BootIdentity; node: ClusterNode; reason: string }
  /** `node` is absent for an unknown machine that must not wait. */
  | { kind: "local"; machine: BootIdentity; node?: ClusterNode }
  | { kind: "once"; machine: BootIdentity; node: ClusterNode; order: OneTimeOrder }
  /** `isListed`: the machine has the serial number of a node, and is about to become that node. */
  | { kind: "wait"; machine: BootIdentity; isListed?: boolean };

/** Delay between two script requests of a waiting machine. */
const waitSeconds = 5;

/** Returns the URL of a boot file, in the form that the loader uses. */
export function fileUrl(
  { dialect, via }: Pick<ScriptClient, "dialect" | "via">,
  urls: BootUrls,
  machine: BootIdentity,
  boot: BootReference,
  file: BootFile,
): string {
  switch (dialect) {
    case "ipxe": {
      return urls.file(machine, boot, file);
    }
    case "grub": {
      return urls.grubFile(via, machine, boot, file);
    }
    case "pxelinux": {
      return via === "http" ? urls.file(machine, boot, file) : urls.tftpFile(machine, boot, file);
    }
    default: {
      return assertNever(dialect);
    }
  }
}

/**
 * Returns true if the loader may be sent to a rack cache. PXELINUX never is, because its configuration cannot name a second source.
 * A cache has only HTTP and an IPv4 address.
 */
export function usesCaches({ dialect, via, family }: ScriptClient): boolean {
  return dialect !== "pxelinux" && via === "http" && family === "ipv4";
}

/** Returns the template variable `cache`. */
function cacheView(cache: RackCache, files: Record<BootFile, string>, dialect: Dialect): object {
  const url = (file: BootFile): string =>
    dialect === "grub" ? files[file].replace(/^http:\/\/([^/]+)/, "(http,$1)") : files[file];
  return {
    name: cacheName(cache),
    kernelUrl: url("kernel"),
    initrdUrl: url("initrd"),
    overlayUrl: url("overlay"),
  };
}

/** Returns the template variables of a one-time boot. */
function oneTimeView(
  { machine, node, order }: Extract<ScriptResponse, { kind: "once" }>,
  loader: Pick<ScriptClient, "dialect" | "via">,
  urls: BootUrls,
): object {
  const url = (file: OneTimePath["file"]): string =>
    urls.oneTimeFile(loader, { machine, id: order.id, file });
  const numbers = [order.program, ...order.initrds].map((_, at) => at);
  const forPxelinux = [...(order.initrds.length === 0 ? [] : numbers), "last" as const];
  const [programUrl, ...initrdUrls] = (loader.dialect === "pxelinux" ? forPxelinux : numbers).map(url);
  // Installers choose their NIC by BOOTIF. It comes first, because they copy the arguments after `---` to the installed system.
  const added = order.initrds.length === 0 ? [] : [bootInterface(machine.mac)];
  return {
    node: node.name,
    isEfi: order.kind === "efi",
    programUrl,
    initrdUrls,
    startUrl: url("start"),
    arguments: scriptWords([...added, ...order.arguments], loader.dialect),
  };
}

/** Returns the variables for the template of a boot script. The template's name is `KIND.DIALECT`, such as `boot.ipxe`. */
export function scriptView(
  response: ScriptResponse,
  { dialect, via, serial }: Pick<ScriptClient, "dialect" | "via" | "serial">,
  urls: BootUrls,
): object {
  const common = {
    head: urls.base,
    scriptUrl: urls.script(response.machine),
    mac: response.machine.mac,
    seconds: waitSeconds,
    // PXELINUX has no loops, so it retries by loading another configuration file.
    againUrl: urls.pxelinuxConfig(via, response.machine),
  };
  switch (response.kind) {
    case "boot": {
      const { machine, bootId, node, image, cache, smallInitrd } = response;
      const boot = { bootId, image, smallInitrd };
      const url = (file: BootFile): string => fileUrl({ dialect, via }, urls, machine, boot, file);
      return {
        ...common,
        node: node.name,
        image: referenceOf(image),
        kernelUrl: url("kernel"),
        initrdUrl: url("initrd"),
        overlayUrl: url("overlay"),
        cache:
          cache === undefined ? false : cacheView(cache, cachedBootUrls(urls, cache, machine, boot), dialect),
        arguments: scriptArguments(response.arguments, { dialect, mac: machine.mac, url }),
      };
    }
    case "busy": {
      const { node, before, seconds } = response;
      return { ...common, node: node.name, before, seconds };
    }
    case "denied": {
      return { ...common, reason: response.reason, seconds: response.seconds };
    }
    case "no-image": {
      return {
        ...common,
        node: response.node.name,
        image: response.reference,
        imageName: imageNameOf(response.reference),
      };
    }
    case "wrong-architecture": {
      return { ...common, node: response.node.name, reason: response.reason };
    }
    case "local": {
      return { ...common, node: response.node?.name ?? response.machine.mac };
    }
    case "once": {
      return { ...common, ...oneTimeView(response, { dialect, via }, urls) };
    }
    case "wait": {
      const { machine, isListed = false } = response;
      const grubScript = urls.grubScript(via, machine);
      return {
        ...common,
        grubScript,
        asksSerial: serial === undefined,
        isListed,
        seconds: isListed ? 2 : waitSeconds,
      };
    }
    default: {
      return assertNever(response);
    }
  }
}
