import { randomBytes } from "node:crypto";
import type { ClusterKey } from "../../../common/membership.ts";
import type { KeptKeys } from "../../state/model/trust.ts";

/** After the removal of a member, the previous key is accepted for this long. Agents get the new one after their next report. */
export const formerKeyMs = 30_000;

/** Returns the keys that members accept, starting with the one that they send with, and the time at which one of them expires. */
export function acceptedKeys(
  { keys, next }: KeptKeys,
  nowMs: number,
): { keys: ClusterKey[]; staleAtMs: number } {
  const valid = keys.filter(({ retiredAtMs = Infinity }) => nowMs - retiredAtMs < formerKeyMs);
  return {
    keys: [...valid, ...(next === undefined ? [] : [next])].map(({ id, key }) => ({ id, key })),
    staleAtMs: Math.min(...valid.map(({ retiredAtMs = Infinity }) => retiredAtMs + formerKeyMs)),
  };
}

/** Returns the keys for another set of members. If one has been removed, there is a new key, and `next` is dropped because that member knows it. */
export function forMembers(kept: KeptKeys, members: string, nowMs: number): KeptKeys {
  const present = new Set(members.split(" "));
  const needsKey = kept.keys.length === 0 || kept.members.split(" ").some((id) => !present.has(id));
  if (!needsKey) return { ...kept, members };
  const former = kept.keys.slice(0, 2).map((key) => ({ retiredAtMs: nowMs, ...key }));
  return { members, keys: [newKey(kept), ...former] };
}

/** Returns the keys with other times of retirement. */
export function withRetirements(kept: KeptKeys, change: (retiredAtMs: number) => number): KeptKeys {
  const keys = kept.keys.map((key) =>
    key.retiredAtMs === undefined ? key : { ...key, retiredAtMs: change(key.retiredAtMs) },
  );
  return { ...kept, keys };
}

/** Adds a key that members accept but do not send with yet. Like the following steps of a rotation, it can be repeated. */
export function withNextKey(kept: KeptKeys): KeptKeys {
  return { ...kept, next: kept.next ?? newKey(kept) };
}

/** Makes members send with the added key. They still accept the others. */
export function usingNextKey({ next, ...kept }: KeptKeys): KeptKeys {
  return next === undefined ? kept : { ...kept, keys: [next, ...kept.keys] };
}

export function withoutFormerKeys({ keys, members }: KeptKeys): KeptKeys {
  return { keys: keys.slice(0, 1), members };
}

function newKey({ keys, next }: KeptKeys): ClusterKey {
  return { id: ((next ?? keys[0])?.id ?? 0) + 1, key: randomBytes(32).toString("hex") };
}
