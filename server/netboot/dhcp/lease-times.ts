// A client counts its lease on its own clock, so a change of the head's clock must neither shorten nor lengthen a lease.
import type { ClockStep } from "../../base/lib/clock.ts";
import { type Network, networkOf } from "../../state/model/network.ts";
import type { Lease } from "../../state/model/node.ts";
import { quarantineMs } from "./decide.ts";

/** Returns a lease as it is after a step of the clock. */
export function leaseAfterStep(lease: Lease, { byMs, move }: ClockStep, networks: readonly Network[]): Lease {
  const lengthMs = lengthOf(lease, networks);
  // Ending too early is the worse error, so a step forward also moves a lease from before the head's start.
  const expiresAtMs = byMs > 0 ? lease.expiresAtMs + byMs : move(lease.expiresAtMs - lengthMs) + lengthMs;
  return { ...lease, startedAtMs: Math.min(move(lease.startedAtMs), expiresAtMs), expiresAtMs };
}

/**
 * Returns the stored leases that end too late, with their ends limited to one lease time from now. That needs a lease that starts in the
 * future, which proves that the clock was set back. Otherwise a late end means that `leaseSeconds` was lowered, and the client relies on it.
 */
export function shortenedLeases(
  stored: readonly Lease[],
  nowMs: number,
  networks: readonly Network[],
): Lease[] {
  if (!stored.some(({ startedAtMs }) => startedAtMs > nowMs)) return [];
  return stored.flatMap((lease) => {
    const expiresAtMs = nowMs + lengthOf(lease, networks);
    const startedAtMs = Math.min(lease.startedAtMs, nowMs);
    return lease.expiresAtMs > expiresAtMs ? { ...lease, startedAtMs, expiresAtMs } : [];
  });
}

function lengthOf({ ip, state }: Lease, networks: readonly Network[]): number {
  if (state === "declined") return quarantineMs;
  return state === "released" ? 0 : (networkOf(ip, networks)?.leaseSeconds ?? 0) * 1000;
}
