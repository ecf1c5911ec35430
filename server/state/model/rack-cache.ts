import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { readIpv4 } from "../../base/lib/read-address.ts";
import type { ImageVersion } from "./image.ts";

/** An HTTP cache for the kernels, initrds and root files of one or more networks. */
export type RackCache = { address: Ipv4; port: number };

/** Parses `http://10.0.2.5:8080`. The scheme and the port are optional. A host name is invalid, because loaders may have no DNS server. */
export function parseRackCache(text: string): RackCache | undefined {
  const [, host = "", port = "80"] = /^(?:http:\/\/)?([\d.]+)(?::(\d{1,5}))?\/?$/.exec(text.trim()) ?? [];
  const address = readIpv4(host).value;
  const isPort = Number(port) >= 1 && Number(port) <= 65_535;
  return address !== undefined && isPort ? { address, port: Number(port) } : undefined;
}

/** Formats a cache as `10.0.2.5:8080`. Port 80 is omitted, as in the head's own URLs. */
export function cacheName({ address, port }: RackCache): string {
  return port === 80 ? address : `${address}:${port}`;
}

/** Returns the caches that the networks name, each once. */
export function cachesOf(networks: readonly { cache?: RackCache }[]): RackCache[] {
  const named = networks.flatMap(({ cache }) => cache ?? []);
  return [...new Map(named.map((cache) => [cacheName(cache), cache])).values()];
}

/** The fields that identify the contents of an image version. */
export type ImageBuild = Pick<ImageVersion, "name" | "version" | "builtAtMs">;

/**
 * Returns the directory of a version's files, on a cache and on the head. It contains the time of the build, because a version that is
 * removed and built again on the same day has the same name but other bytes. The ID of a small initrd is appended to that time, because
 * the nginx configurations of existing caches accept no further segment.
 */
export function cacheDirectoryOf({ name, version, builtAtMs }: ImageBuild, smallInitrd = ""): string {
  return `/images/${name}/${version}/${builtAtMs}${smallInitrd}`;
}

/** The path with which the head tests a cache. The cache passes it on and never stores the response. */
export const cacheCheckPath = "/images/check";

/** The default directory of a cache's files. */
export const defaultCacheDirectory = "/var/cache/provision-rack";

/** Returns the remedy for a damaged file in a cache. nginx downloads a missing file again and needs no restart. */
export function emptyCacheFix(name: string): string {
  return `empty the cache ${name}; on that machine: find ${defaultCacheDirectory} -xdev -type f -delete`;
}
