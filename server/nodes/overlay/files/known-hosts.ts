import { type OverlayInput, withoutComment } from "./view.ts";

type Changes = NonNullable<OverlayInput["hostKeyChanges"]>;

/** All nodes share the result, so that it is built and hashed once. */
const results = new WeakMap<Changes, { knownHosts: Uint8Array; result: Uint8Array }>();

/**
 * Adds a line for the other key of each node whose host key is being replaced. ssh and sshd accept a host that has any of its listed
 * keys. The lines cannot go into ssh_known_hosts2, because sshd reads that only for hosts that the first file does not list.
 */
export function withBothHostKeys(knownHosts: Uint8Array, changes: Changes = []): Uint8Array {
  if (changes.length === 0) return knownHosts;
  const cached = results.get(changes);
  if (cached?.knownHosts === knownHosts) return cached.result;
  const others = new Map<string, string>();
  for (const change of changes) {
    const [former, next] = [withoutComment(change.formerPublicKey), withoutComment(change.next.publicKey)];
    others.set(former, next).set(next, former);
  }
  const lines = new TextDecoder()
    .decode(knownHosts)
    .split("\n")
    .flatMap((line) => {
      const keyAt = line.indexOf(" ") + 1;
      const other = others.get(line.slice(keyAt));
      // The order is fixed, so that the file does not change when the node switches to the new key.
      return other === undefined ? [line] : [line, line.slice(0, keyAt) + other].toSorted();
    });
  const result = Buffer.from(lines.join("\n"));
  results.set(changes, { knownHosts, result });
  return result;
}
