import { existsSync, readFileSync } from "node:fs";
import { parseEnv } from "node:util";

/** Distributions of one family have the same package manager and package names. `el` is Enterprise Linux. */
export type Family = "debian" | "el" | "other";

/** The operating system of a machine. `isSupported`: Provision can install its packages there. */
export type Distribution = { name: string; family: Family; isSupported: boolean };

/** Parses os-release(5). */
export function parseDistribution(text: string): Distribution {
  const { ID: id = "", ID_LIKE: like = "", VERSION_ID: version = "", PRETTY_NAME } = parseEnv(text);
  const name = PRETTY_NAME ?? "an unknown distribution";
  const ids = new Set([id, ...like.split(" ")]);
  if (ids.has("debian") || ids.has("ubuntu")) {
    const isSupported = ["debian 12", "debian 13", "ubuntu 24.04"].includes(`${id} ${version}`);
    return { name, family: "debian", isSupported };
  }
  // Oracle Linux names only Fedora as its relative.
  if (ids.has("rhel") || ids.has("ol"))
    return { name, family: "el", isSupported: /^(?:9|10)(?:\.|$)/.test(version) };
  return { name, family: "other", isSupported: false };
}

let own: Distribution | undefined;

/** Returns the distribution of this machine. */
export function readDistribution(): Distribution {
  if (own !== undefined) return own;
  const file = ["/etc/os-release", "/usr/lib/os-release"].find((each) => existsSync(each));
  own = parseDistribution(file === undefined ? "" : readFileSync(file, "utf8"));
  return own;
}
