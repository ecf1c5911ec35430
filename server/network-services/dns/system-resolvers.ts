import { isIP } from "node:net";
import { readOrEmpty } from "../../base/os/files.ts";

const rereadMs = 2000;

/** Returns the addresses of the `nameserver` lines in the text of a resolv.conf(5). */
export function parseNameservers(text: string): string[] {
  return [...text.matchAll(/^nameserver[ \t]+([^\s#;]+)/gm)]
    .map(([, address = ""]) => address)
    .filter((address) => isIP(address) !== 0);
}

/** Returns a function that lists the DNS servers in `file`, except those in `own`. It follows changes of the file. */
export function systemResolvers(own: readonly string[], file = "/etc/resolv.conf"): () => readonly string[] {
  let servers: readonly string[] = [];
  let readAtMs = -Infinity;
  return () => {
    if (performance.now() - readAtMs < rereadMs) return servers;
    readAtMs = performance.now();
    servers = parseNameservers(readOrEmpty(file)).filter((address) => !own.includes(address));
    return servers;
  };
}
