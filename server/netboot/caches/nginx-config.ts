import type { Config } from "../../state/config/config.ts";
import { formatSubnet } from "../../base/lib/ipv4.ts";
import { cacheCheckPath, cacheName, type RackCache } from "../../state/model/rack-cache.ts";
import { templateDirectory } from "../../paths.ts";
import { createTemplates } from "../../base/template/engine.ts";

/** The directory of a cache's files, and the limit on their size. */
export type CacheStorage = { directory: string; maxBytes: number };

/** Returns a complete nginx.conf. A file for conf.d would not do, because it cannot raise the limits on connections and open files. */
export function nginxConfig(
  { address, networks, ports }: Pick<Config, "address" | "networks" | "ports">,
  cache: RackCache,
  storage: CacheStorage,
): string {
  const name = cacheName(cache);
  const served = networks.filter((network) => network.cache && cacheName(network.cache) === name);
  return createTemplates(templateDirectory("cache"), "templates/cache").render("nginx.conf", {
    ...cache,
    ...storage,
    name,
    head: `${address}:${ports.http}`,
    clients: [address, ...served.map(({ subnet }) => formatSubnet(subnet))],
    checkPath: cacheCheckPath,
  });
}
