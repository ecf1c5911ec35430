import { orUndefined } from "../../base/lib/errors.ts";

/** The package archives that a mirror can replace. */
export const archiveNames = [
  "debian",
  "debianSecurity",
  "ubuntu",
  "ubuntuPorts",
  "rocky",
  "alma",
  "epel",
  "npm",
] as const;

export type ArchiveName = (typeof archiveNames)[number];

/** Image builds download from these locations. A location is an HTTP or HTTPS URL or an absolute path, without a slash at its end. */
export type Mirrors = Readonly<Partial<Record<ArchiveName, string>>> & {
  /** Replaces the archive of whichever distribution is built. It comes from --mirror without a name. */
  readonly distribution?: string;
  /** Locations by the host name of the registry that they replace. */
  readonly registries?: Readonly<Record<string, string>>;
  readonly keyring?: string;
  readonly credentialsFile?: string;
};

export function isLocalMirror(location: string): boolean {
  return location.startsWith("/");
}

/** Returns the canonical form of a mirror's location, or undefined if the text is none. */
export function parseMirror(text: string): string | undefined {
  if (/\p{Cc}/u.test(text)) return undefined;
  if (isLocalMirror(text)) return text.replace(/(?<=.)\/+$/, "");
  const url = URL.parse(text);
  if (url === null || /[?#]/.test(url.href)) return undefined;
  if (url.protocol === "file:")
    return url.host === ""
      ? parseMirror(orUndefined(() => decodeURIComponent(url.pathname)) ?? "")
      : undefined;
  return /^https?:\/\//i.test(text) ? url.href.replace(/\/+$/, "") : undefined;
}

/** Like `parseMirror`, but a host name means HTTPS, as in the names of container images. skopeo takes credentials from `skopeo login`. */
export function parseRegistryMirror(text: string): string | undefined {
  const location = parseMirror(/^(?:\/|\w+:\/)/.test(text) ? text : `https://${text}`);
  return location === undefined || (!isLocalMirror(location) && location.includes("@"))
    ? undefined
    : location;
}

/** Returns true for the first part of an image's name if it is a registry, such as docker.io or localhost:5000. */
export function isRegistryHost(text: string): boolean {
  return /^[a-z0-9][\w.-]*(?::\d+)?$/i.test(text) && (/[.:]/.test(text) || text === "localhost");
}

/** Returns a location as messages and logs may show it. */
export function withoutCredentials(location: string): string {
  return location.replace(/^(https?:\/\/)[^/]*@/, "$1");
}

/** These errors do not quote the text, because it can contain a password. */
export const expectedMirror =
  "an http:// or https:// URL without a query, or the absolute path of a directory";
export const expectedRegistryMirror =
  "HOST[:PORT][/PATH], an http:// URL or the absolute path of a directory, without credentials (use skopeo login)";
