import type { Tree } from "./foreign-tree.ts";

export type Family = "debian" | "ubuntu" | "rpm" | "other";

/** `name` is for people, such as `Rocky Linux 9.6 (Blue Onyx)`. `ids` has the values of ID and ID_LIKE. */
export type Distribution = { name: string; family: Family; ids: readonly string[] };

/** Reads a tree's os-release(5). */
export function distributionOf(tree: Tree): Distribution {
  const place = tree.has("/etc/os-release") ? "/etc/os-release" : "/usr/lib/os-release";
  const text = tree.readStart(place, 10_000).toString();
  const value = (key: string): string | undefined =>
    new RegExp(`^${key}=["']?([^"'\\p{Cc}]*)`, "mu").exec(text)?.[1];
  const ids = `${value("ID") ?? ""} ${value("ID_LIKE") ?? ""}`.split(" ");
  const family = (["ubuntu", "debian"] as const).find((id) => ids.includes(id));
  const isRpm = ids.some((id) => ["rhel", "centos", "fedora"].includes(id));
  return {
    name: value("PRETTY_NAME") ?? value("ID") ?? "unknown",
    family: family ?? (isRpm ? "rpm" : "other"),
    ids,
  };
}
