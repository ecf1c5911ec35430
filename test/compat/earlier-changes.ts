/** What the latest release has changed on purpose in the `stored-*` suites of the releases before it. */
import type { Json } from "./fixtures.ts";

const removedFields = new Set(["allowPlainBoot", "privateFiles", "requireTls", "liveUpdates"]);

/** The default lease time adds these options to NFS mounts. */
const withoutRetries = (text: string): string => text.replaceAll(",timeo=16,retrans=2", "");

/** Returns a recorded or an actual result without the values that have been removed, or that follow from a new default. */
export function withoutChangedValues(result: Json): Json {
  const isChanged = (item: Json): boolean =>
    /^(?:\{"path":|\[)"[\w./]*allowPlainBoot"|"from":"recovery\./.test(JSON.stringify(item));
  return JSON.parse(withoutRetries(JSON.stringify(result)), (key, value: Json) => {
    if (removedFields.has(key)) return undefined;
    return Array.isArray(value) ? value.filter((item) => !isChanged(item)) : value;
  }) as Json;
}

/** These have the form of `intendedDifferences` in changes.ts. */
export const earlierDifferences: readonly [pattern: RegExp, reason: string][] = [
  [/\/render .*\/boot\.env\.(?:mode|secret):/, "with TLS, this file has no token"],
  [
    /\/render .*\/etc\/motd\.(?:secret|content):/,
    "its mode makes the file private; a boot still checks its content",
  ],
  [/^GET \/node\/\d\/members .*\.guests: expected true/, "an agent that is too old gets no jobs"],
  [
    /^provision rollback 8 .*\.warnings: .*another machine still has a lease/,
    "a refusal replaces the warning",
  ],
  [/network\/dhcp-servers\.conf: is missing/, "the stand-in for a loader takes no lease from the head"],
  [/(?:^provision rotate|\/rotations) .*\.json\.(?:nodes|behind):/, "running nodes always get live updates"],
  [/--setting files\..* \.json\.reboots:/, "running nodes always get changed files"],
];
