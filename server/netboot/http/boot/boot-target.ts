import {
  type Dialect,
  type OneTimePath,
  readGrubConfig,
  readOneTimePath,
  rootImageFile,
} from "../../boot/boot-urls.ts";
import type { BootIdentity } from "../../../state/model/boot-identity.ts";

/** The resource that a boot request names. A `machine` of type string is a path segment, which `readIdentity` parses. */
export type BootTarget =
  | { kind: "script"; machine: string; dialect: Dialect }
  /** The first configuration that GRUB requests. If `machine` is undefined, GRUB must insert its own MAC address. */
  | { kind: "grub-config"; machine: BootIdentity | undefined }
  | { kind: "loader"; machine: string; file: string }
  /** `cached` is the version (`name@version`) whose kernel and initrd the loader has from a rack cache. */
  | { kind: "overlay"; machine: string; bootId: string; cached?: string }
  /** A request of a rack cache, below `/images/`. */
  | { kind: "for-cache"; path: string }
  /** `image` has the form `name@version`. It is not validated here. */
  | { kind: "image-file"; machine: string; bootId: string; image: string; file: "kernel" | "initrd" }
  /** The root file of an image. Its path has no boot ID. */
  | { kind: "image-file"; machine: string; bootId?: undefined; image: string; file: "image" }
  | { kind: "one-time"; path: OneTimePath }
  | { kind: "nothing" }
  | { kind: "malformed" };

/**
 * Parses a request target (RFC 9112 section 3.2). Returns undefined if the path belongs to another handler. Firmware does
 * not follow redirects, so the path is normalized instead: repeated slashes count as one, the query is ignored, and
 * percent-encoding is decoded. `..` has no special meaning, and matches no file.
 */
export function readBootTarget(target: string): BootTarget | undefined {
  const path = /^(?:[a-z][a-z0-9+.-]*:\/\/[^/?#]*)?(?<path>\/[^?#]*)/i.exec(target)?.groups?.["path"] ?? "";
  if (path.startsWith("/images/")) return { kind: "for-cache", path };
  const segments = path.split("/").filter((segment) => segment !== "");
  if (segments[0] !== "boot" && segments[0] !== "grub") return undefined;
  try {
    const config = readGrubConfig(decodeURIComponent(segments.join("/")));
    if (config !== undefined) return { kind: "grub-config", ...config };
    if (segments[0] === "grub") return undefined;
    const oneTime = readOneTimePath(decodeURIComponent(segments.join("/")));
    if (oneTime !== undefined) return { kind: "one-time", path: oneTime };
    return readSegments(segments.slice(1).map((segment) => decodeURIComponent(segment)));
  } catch {
    return { kind: "malformed" }; // decodeURIComponent throws for text such as `%zz`.
  }
}

function readSegments(segments: readonly string[]): BootTarget {
  const [machine = "", second = "", third = "", fourth = "", fifth = ""] = segments;
  switch (segments.length) {
    case 2: {
      if (second === "script.ipxe") return { kind: "script", machine, dialect: "ipxe" };
      return second === "script.grub" ? { kind: "script", machine, dialect: "grub" } : { kind: "nothing" };
    }
    case 3: {
      if (second === "loader") return { kind: "loader", machine, file: third };
      return third === "overlay" ? { kind: "overlay", machine, bootId: second } : { kind: "nothing" };
    }
    case 4: {
      if (fourth !== rootImageFile) return { kind: "nothing" };
      return { kind: "image-file", machine, image: `${second}@${third}`, file: "image" };
    }
    case 5: {
      if (fifth === "overlay")
        return { kind: "overlay", machine, bootId: second, cached: `${third}@${fourth}` };
      if (fifth !== "kernel" && fifth !== "initrd") return { kind: "nothing" };
      return { kind: "image-file", machine, bootId: second, image: `${third}@${fourth}`, file: fifth };
    }
    default: {
      return { kind: "nothing" };
    }
  }
}
