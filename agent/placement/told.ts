import type { KnownLoad } from "../../common/contract.ts";
import { guestLimit } from "./choose.ts";
import type { OwnJobsTold, PlacementMember } from "./parts.ts";

/** This node as the head and gossip know it. */
type Known = { member: PlacementMember | undefined; load: KnownLoad | undefined; leaving: boolean };

/** What gossip tells of this node's jobs, and of the room for others'. */
export function toldOf(
  { guests, own, owedMiB }: { guests: number; own: number; owedMiB: number },
  { member, load, leaving }: Known,
): OwnJobsTold {
  const blocked = member?.guests !== true;
  const draining = leaving || member?.drained === true;
  const cores = load?.cores ?? 1;
  const left = guestLimit(cores, member?.jobLimit) - guests;
  // As many as keep its processors busy with one more waiting for each, the more so as jobs wait for their files now and then.
  const room = Math.ceil(2 * cores - (load?.runnable ?? 0) / 100);
  const freeSlots = blocked || draining ? 0 : Math.max(0, Math.min(left, room));
  return {
    jobsGuest: guests,
    jobsOwn: own,
    freeSlots,
    blocked,
    draining,
    memoryOwedMiB: Math.round(owedMiB),
  };
}
