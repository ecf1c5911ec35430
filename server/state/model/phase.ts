import type { BootEventKind } from "./boot-event.ts";

/** The steps of a boot, in order. */
export const bootSteps = [
  "offered",
  "loader",
  "script",
  "kernel",
  "initrd",
  "overlay",
  "starting",
  "root",
  "up",
] as const;

export type BootStep = (typeof bootSteps)[number];

/**
 * `new`: never booted. `lost`: sends no heartbeats. `down`: shut down. `failed`: reported a boot error. `local`: boots from its disk.
 * `once`: has started the program of a one-time boot.
 */
export const phases = ["new", ...bootSteps, "lost", "down", "failed", "local", "once"] as const;

export type Phase = (typeof phases)[number];

/** Returns the position of a phase in `bootSteps`, or -1 if it is not a boot step. */
export function stepIndex(phase: Phase): number {
  return (bootSteps as readonly string[]).indexOf(phase);
}

/** Returns true if a boot has begun, and the loader does not yet have all the files that it needs to start the kernel. */
export function isBeforeKernel(phase: Phase): boolean {
  return stepIndex(phase) >= 0 && stepIndex(phase) < stepIndex("overlay");
}

/** Returns true if a node has shut down, or has stopped sending heartbeats. */
export function isOff(phase: Phase | undefined): boolean {
  return phase === "down" || phase === "lost";
}

/** The phase after each event that is not a boot step. The events with undefined leave the phase as it is. */
const phaseAfter: Readonly<Record<Exclude<BootEventKind, BootStep>, Phase | undefined>> = {
  local: "local",
  once: "once",
  stopping: "down",
  "powered-off": "down",
  lost: "lost",
  returned: "up",
  failed: "failed",
  "kexec-fallback": undefined,
  storage: undefined,
  "boot-order": undefined,
  image: undefined,
  refused: undefined,
  bond: undefined,
  health: undefined,
  incident: undefined,
  recovery: undefined,
  "powered-on": undefined,
  reset: undefined,
  waiting: undefined,
};

/** Returns the phase of a node after an event. */
export function nextPhase(phase: Phase, kind: BootEventKind): Phase {
  // PXELINUX downloads more modules in order to boot from the disk, and that is not a new network boot.
  if (phase === "local" && kind === "loader") return phase;
  // A node that has shut down is expected to send no heartbeats.
  if (phase === "down" && kind === "lost") return phase;
  // A boot never returns to an earlier step, because files may be fetched twice or out of order.
  if (isBootStep(kind)) return stepIndex(kind) > stepIndex(phase) ? kind : phase;
  return phaseAfter[kind] ?? phase;
}

function isBootStep(kind: BootEventKind): kind is BootStep {
  return (bootSteps as readonly string[]).includes(kind);
}
