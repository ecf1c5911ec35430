// These rules decide which nodes may still read their root from the head.
import type { NodeState } from "./boot-record.ts";

type State = Pick<NodeState, "phase" | "phaseSinceMs">;

/** A node that was lost this recently may only be waiting for the NFS server or the network. Dead nodes must not count forever. */
const silenceMs = 60 * 60_000;

/** A node reports only the start of its shutdown. systemd forces the end after four minutes (overlay/files/shutdown.ts). */
const shutdownMs = 5 * 60_000;

/** In these phases, a node reports, and has mounted its root or is mounting it. */
export const runningPhases: ReadonlySet<string> = new Set(["starting", "root", "up"]);

/** Returns true if a node has mounted its root or is mounting it, and has not begun to shut down. */
export function mayBeRunning({ phase, phaseSinceMs }: State, nowMs: number): boolean {
  return phase === "lost" ? nowMs - phaseSinceMs < silenceMs : runningPhases.has(phase);
}

/** Returns true if a node may need the image version of its last boot. A node that is lost may only be silent. */
export function needsItsImage({ phase, phaseSinceMs }: State, nowMs: number): boolean {
  return phase === "down"
    ? nowMs - phaseSinceMs < shutdownMs
    : !["new", "failed", "local", "once"].includes(phase);
}
