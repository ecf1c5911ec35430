import type { BootEvent } from "../model/boot-event.ts";
import type { Boot } from "../model/boot-record.ts";
import { nextPhase, type Phase } from "../model/phase.ts";
import { Allowance } from "./allowance.ts";
import { beginsBoot } from "./boot-boundary.ts";

/** A machine's place: its phase and the boot it is in. */
export type BootState = {
  phase: Phase;
  phaseSinceMs: number;
  boot: Boot | undefined;
  /** Events of this boot since the head began. */
  events: number;
  /** Those of them that the node reported itself. They have their own limit, which other clients cannot use up. */
  ownEvents: number;
  /** For what anybody can make the head see in this machine's name. */
  seen: Allowance | undefined;
  /** For what the node says of itself. */
  said: Allowance | undefined;
};

export type Step = { begins: boolean; phase: Phase; phaseSinceMs: number };

/** More than the chattiest firmware; a boot has about a dozen. */
const eventRate = { burst: 100, perSecond: 2 };
/** Of one boot; what the machine does that changes its phase is recorded even then. */
const eventsOfBoot = 1000;

/** What a node says of itself, with proof of who it is. */
const ownWords: ReadonlySet<BootEvent["kind"]> = new Set([
  "starting",
  "root",
  "up",
  "stopping",
  "failed",
  "bond",
  "storage",
]);

/** Returns true for an event from an authenticated report of the node. */
export function isOwnEvent({ kind }: BootEvent): boolean {
  return ownWords.has(kind);
}

export function newBootState(phaseSinceMs: number): BootState {
  return {
    phase: "new",
    phaseSinceMs,
    boot: undefined,
    events: 0,
    ownEvents: 0,
    seen: undefined,
    said: undefined,
  };
}

/** Where an event takes a machine. */
export function stepOf(state: BootState, event: BootEvent): Step {
  const begins = beginsBoot(state.phase, event);
  const ownPhase = event.kind === "offered" && event.client === "system";
  const phase = ownPhase ? state.phase : nextPhase(begins ? "new" : state.phase, event.kind);
  const phaseSinceMs = phase === state.phase && !begins ? state.phaseSinceMs : event.atMs;
  return { begins, phase, phaseSinceMs };
}

/**
 * Returns whether to store the event. Once a boot has its maximum of events, `lost` and `returned` are only published.
 */
export function isKept({ events }: BootState, { kind }: BootEvent): boolean {
  return events <= eventsOfBoot || (kind !== "lost" && kind !== "returned");
}

/** False when the machine has caused more than any does: the event is then as if it had not been. */
export function isWithinRate(state: BootState, event: BootEvent, step: Step): boolean {
  if (event.kind === "lost" || event.kind === "returned") return true; // the head's own word, after seconds of silence
  const count = isOwnEvent(event) ? state.ownEvents : state.events;
  if (count >= eventsOfBoot && step.phase === state.phase && !step.begins) return false;
  if (isOwnEvent(event)) return (state.said ??= new Allowance(eventRate)).take(event.atMs);
  return (state.seen ??= new Allowance(eventRate)).take(event.atMs);
}
