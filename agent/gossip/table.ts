import type { KnownLoad, LoadEntry, MemberState } from "../../common/contract.ts";
import {
  entryAgeMs,
  entryBytes,
  entryId,
  entryIncarnation,
  entryLeaves,
  entrySequence,
  readEntry,
  writeAge,
  writeEntry,
} from "./entry.ts";

/** One state of one member's life: what verdicts are about. */
export type Version = { incarnation: number; sequence: number };

export type TableOptions = {
  /** The member whose table it is. */
  own: number;
  /** Entries it keeps; of more, the oldest go. Default: all. */
  limit?: number;
};

type Slot = {
  id: number;
  /** Where it stands among the others; of the own one nowhere. */
  place: number;
  /** On the table's clock. */
  bornMs: number;
  state: MemberState;
  /** As it came; `entryBytes`. */
  wire: Buffer;
  /** Read when somebody first asks. */
  entry: LoadEntry | undefined;
};

/** An entry that is as old as this is of no use to anybody: it is not passed on. */
const passedOnForMs = 30_000;

/** Resolution of ages in messages. */
const ageStepMs = 10;
const ageSteps = passedOnForMs / ageStepMs + 1;

/**
 * What one member knows of the load of all. Pure: every `nowMs` is of one clock, that of its agent (`bootClockMs`). Of two entries of a
 * member the one of the newer boot counts, and in one boot the one with the higher sequence; ages come with the entries, so members need
 * no clock in common.
 */
export class LoadTable {
  readonly own: number;
  #limit: number;
  readonly #slots = new Map<number, Slot>();
  /** All but the own one, in no order: for drawing some of them. */
  readonly #others: Slot[] = [];
  readonly #listeners = new Set<() => void>();

  constructor({ own, limit = Infinity }: TableOptions) {
    this.own = own;
    this.#limit = limit;
  }

  setLimit(limit: number): void {
    this.#limit = limit;
  }

  get size(): number {
    return this.#slots.size;
  }

  /** Returns the entries of all known members, including this one, in no particular order. */
  entries(nowMs: number): readonly KnownLoad[] {
    return [...this.#slots.values()].map((slot) => known(slot, nowMs));
  }

  get(id: number, nowMs: number): KnownLoad | undefined {
    const slot = this.#slots.get(id);
    return slot === undefined ? undefined : known(slot, nowMs);
  }

  /** Returns up to `count` random members, never this one. The cost does not depend on the size of the table. */
  some(count: number, chance: () => number, nowMs: number): readonly KnownLoad[] {
    const drawn = Math.min(count, this.#others.length);
    // The beginning of Fisher and Yates: who is drawn changes places with who stands there.
    for (let place = 0; place < drawn; place += 1)
      this.#exchange(place, place + Math.floor(chance() * (this.#others.length - place)));
    return this.#others.slice(0, drawn).map((slot) => known(slot, nowMs));
  }

  /** Called after every change, once for all that one message changed. What it returns ends it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The own entry, as it is now. */
  setOwn(entry: LoadEntry, nowMs: number): void {
    const wire = Buffer.allocUnsafe(entryBytes);
    writeEntry(wire, 0, entry, 0);
    this.#slots.set(this.own, {
      id: this.own,
      place: -1,
      bornMs: nowMs,
      state: entry.leaving ? "left" : "alive",
      wire,
      entry: undefined,
    });
    this.#changed();
  }

  /**
   * Takes in what is newer than what is known. `isMember` says whom entries may be about; the own one is never taken from others.
   * @returns the members of whom there was something newer
   */
  merge(entries: Buffer, nowMs: number, isMember: (id: number) => boolean): readonly number[] {
    const news: number[] = [];
    for (let offset = 0; offset < entries.length; offset += entryBytes) {
      const id = entryId(entries, offset);
      const slot = this.#slots.get(id);
      if (slot !== undefined && !isNewer(entries, offset, slot.wire)) continue;
      if (id === this.own || !isMember(id)) continue;
      this.#take(id, slot, entries, offset, nowMs);
      news.push(id);
    }
    if (news.length > 0) {
      this.#evict(nowMs);
      this.#changed();
    }
    return news;
  }

  /**
   * The own one, then the freshest by their age, as they go over the wire now. Entries of the dead are nobody's news.
   */
  freshest(limit: number, nowMs: number): Buffer {
    const chosen = this.#freshest(limit, nowMs);
    const bytes = Buffer.allocUnsafe(chosen.length * entryBytes);
    for (const [index, slot] of chosen.entries()) {
      bytes.set(slot.wire, index * entryBytes);
      writeAge(bytes, index * entryBytes, nowMs - slot.bornMs);
    }
    return bytes;
  }

  /** A member's entry as it goes over the wire now, if it is newer than `version`. */
  newerThan(id: number, version: Version, nowMs: number): Buffer | undefined {
    const slot = this.#slots.get(id);
    if (slot === undefined || compareVersions(versionOf(slot), version) <= 0) return undefined;
    const bytes = Buffer.from(slot.wire);
    writeAge(bytes, 0, nowMs - slot.bornMs);
    return bytes;
  }

  /** What is known of a member, for verdicts; undefined: nothing. */
  version(id: number): Version | undefined {
    const slot = this.#slots.get(id);
    return slot === undefined ? undefined : versionOf(slot);
  }

  state(id: number): MemberState | undefined {
    return this.#slots.get(id)?.state;
  }

  /** A verdict on a member as of `version`. What is known to be newer stands. */
  mark(id: number, version: Version, state: MemberState): boolean {
    const slot = this.#slots.get(id);
    if (slot === undefined || slot.state === state || id === this.own) return false;
    if (compareVersions(versionOf(slot), version) > 0) return false;
    slot.state = state;
    this.#changed();
    return true;
  }

  /** Members in one of these states whose newest entry came to be before `bornMs`. */
  bornBefore(bornMs: number, states: readonly MemberState[]): readonly number[] {
    return this.#others
      .filter((slot) => slot.bornMs < bornMs && states.includes(slot.state))
      .map(({ id }) => id);
  }

  /** A member that is one no more. */
  forget(isMember: (id: number) => boolean): void {
    const gone = [...this.#slots.keys()].filter((id) => id !== this.own && !isMember(id));
    for (const id of gone) this.#remove(id);
    if (gone.length > 0) this.#changed();
  }

  #take(id: number, slot: Slot | undefined, entries: Buffer, offset: number, nowMs: number): void {
    const state = entryLeaves(entries, offset) ? "left" : "alive";
    const bornMs = nowMs - entryAgeMs(entries, offset);
    if (slot === undefined) {
      const wire = Buffer.from(entries.subarray(offset, offset + entryBytes));
      const added = { id, place: this.#others.length, bornMs, state, wire, entry: undefined } as const;
      this.#slots.set(id, added);
      this.#others.push(added);
      return;
    }
    slot.wire.set(entries.subarray(offset, offset + entryBytes));
    slot.entry = undefined;
    slot.bornMs = bornMs;
    slot.state = state;
  }

  #freshest(limit: number, nowMs: number): readonly Slot[] {
    const own = this.#slots.get(this.own);
    const others = this.#others.filter(
      (slot) => slot.state !== "dead" && nowMs - slot.bornMs < passedOnForMs,
    );
    const room = Math.max(0, limit - (own === undefined ? 0 : 1));
    const chosen = others.length <= room ? others : freshestOf(others, room, nowMs);
    chosen.sort((one, other) => other.bornMs - one.bornMs);
    return own === undefined ? chosen : [own, ...chosen];
  }

  /** Some at a time, so that a full table is not sorted for every message. */
  #evict(nowMs: number): void {
    if (this.#slots.size <= this.#limit * 1.25) return;
    const kept = new Set(freshestOf([...this.#slots.values()], this.#limit, nowMs).map(({ id }) => id));
    for (const id of this.#slots.keys()) if (!kept.has(id) && id !== this.own) this.#remove(id);
  }

  #remove(id: number): void {
    const place = this.#slots.get(id)?.place;
    if (place === undefined) return;
    this.#exchange(place, this.#others.length - 1);
    this.#others.pop();
    this.#slots.delete(id);
  }

  #exchange(one: number, other: number): void {
    const [first, second] = [this.#others[one], this.#others[other]];
    if (first === undefined || second === undefined) return;
    [this.#others[one], this.#others[other]] = [second, first];
    [first.place, second.place] = [other, one];
  }

  #changed(): void {
    for (const listener of this.#listeners) listener();
  }
}

/** Above 0: the first is the newer. */
export function compareVersions(first: Version, second: Version): number {
  return first.incarnation - second.incarnation || first.sequence - second.sequence;
}

function isNewer(entries: Buffer, offset: number, wire: Buffer): boolean {
  const boot = entryIncarnation(entries, offset) - entryIncarnation(wire, 0);
  return boot > 0 || (boot === 0 && entrySequence(entries, offset) > entrySequence(wire, 0));
}

function versionOf({ wire }: Slot): Version {
  return { incarnation: entryIncarnation(wire, 0), sequence: entrySequence(wire, 0) };
}

function known(slot: Slot, nowMs: number): KnownLoad {
  slot.entry ??= readEntry(slot.wire, 0);
  return { ...slot.entry, ageMs: Math.max(0, nowMs - slot.bornMs), state: slot.state };
}

/** The `count` born last, in no order: those of one `ageStepMs` count as equally old. Sorts nothing: there may be thousands, in every round. */
function freshestOf(slots: readonly Slot[], count: number, nowMs: number): Slot[] {
  if (count <= 0) return [];
  const stepsOf = ({ bornMs }: Slot): number =>
    Math.min(Math.max(0, Math.floor((nowMs - bornMs) / ageStepMs)), ageSteps - 1);
  const counts = new Uint32Array(ageSteps);
  for (const slot of slots) {
    const steps = stepsOf(slot);
    counts[steps] = (counts[steps] ?? 0) + 1;
  }
  let [limit, younger] = [0, 0];
  while (limit < ageSteps - 1 && younger + (counts[limit] ?? 0) < count) {
    younger += counts[limit] ?? 0;
    limit += 1;
  }
  let left = count - younger;
  return slots.filter((slot) => {
    const steps = stepsOf(slot);
    if (steps === limit) left -= 1;
    return steps < limit || (steps === limit && left >= 0);
  });
}
