/** Limits of the boot queue. Times are in milliseconds. */
export type AdmissionLimits = {
  /** Number of download slots: the machines that may fetch kernel and initrd at the same time. */
  machines: number;
  /** A slot is released after this time without download progress, because the machine was probably switched off. */
  progressMs: number;
  /** Maximum time that a machine can hold a slot, so that a machine with a bad cable does not block the others. */
  slotMs: number;
  /** A queued machine loses its position after this time without a script request. */
  pollTimeoutMs: number;
  /** Maximum script requests from a machine that holds a slot while others wait, so that a reboot loop cannot block the queue. */
  scripts: number;
};

export const defaultAdmissionLimits: Omit<AdmissionLimits, "machines"> = {
  progressMs: 60_000,
  slotMs: 600_000,
  pollTimeoutMs: 30_000,
  scripts: 3,
};

/** `before` is the number of machines ahead in the queue. `joined` is true if this request added the machine to the queue. */
export type SlotResponse = { kind: "go" } | { kind: "wait"; before: number; joined: boolean };

type Slot = {
  sinceMs: number;
  progressMs: number;
  scripts: number;
  /** True while the initrd is being downloaded. */
  isLoadingInitrd?: boolean;
  /** True if the slot is released as soon as that download ends. */
  isReleasePending?: boolean;
};
type Waiting = { polledMs: number; before: number };

/** Minimum interval between scans that update queue positions and remove expired machines. */
const scanIntervalMs = 250;

/**
 * The boot queue. It limits how many machines download at the same time; the rest wait in the order of their first request. A waiting
 * machine repeats its request until it gets a download slot. Machines are identified by node ID.
 */
export class Admission {
  readonly #limits: AdmissionLimits;
  readonly #slots = new Map<number, Slot>();
  /** The queued machines, in the order of their first request. */
  readonly #queue = new Map<number, Waiting>();
  #scannedMs = -Infinity;

  constructor(limits: AdmissionLimits) {
    this.#limits = limits;
  }

  /** Handles a request for a boot script: grants a download slot or queues the machine. */
  request(machine: number, nowMs: number): SlotResponse {
    this.#removeExpired(nowMs);
    const slot = this.#slots.get(machine);
    if (slot !== undefined) {
      slot.scripts += 1;
      slot.isLoadingInitrd = false;
      slot.isReleasePending = false;
      const blocksQueue = slot.scripts > this.#limits.scripts && this.#queue.size > 0;
      if (!blocksQueue) return { kind: "go" };
      this.#slots.delete(machine);
    }
    if (this.#hasFreeSlot(machine, nowMs)) {
      this.grant(machine, nowMs);
      return { kind: "go" };
    }
    return this.#enqueue(machine, nowMs);
  }

  /** Adds the machine to the queue, or renews its position. */
  #enqueue(machine: number, nowMs: number): SlotResponse {
    const waiting = this.#queue.get(machine);
    if (waiting === undefined) {
      const before = this.#queue.size;
      this.#queue.set(machine, { polledMs: nowMs, before });
      return { kind: "wait", before, joined: true };
    }
    waiting.polledMs = nowMs;
    return { kind: "wait", before: waiting.before, joined: false };
  }

  /**
   * Grants a download slot, even if all slots are in use. A machine that requests its root image gets one in this way, because it is
   * already booting. It may have lost its earlier slot through a timeout or a restart of the head.
   */
  grant(machine: number, nowMs: number): void {
    this.#queue.delete(machine);
    if (this.#slots.has(machine)) return;
    this.#slots.set(machine, { sinceMs: nowMs, progressMs: nowMs, scripts: 1 });
  }

  /** Records that the machine has downloaded part of a file. */
  progress(machine: number, nowMs: number): void {
    const slot = this.#slots.get(machine);
    if (slot !== undefined) slot.progressMs = nowMs;
  }

  initrdStarted(machine: number): void {
    const slot = this.#slots.get(machine);
    if (slot !== undefined) slot.isLoadingInitrd = true;
  }

  initrdFinished(machine: number): void {
    const slot = this.#slots.get(machine);
    if (slot === undefined) return;
    slot.isLoadingInitrd = false;
    if (slot.isReleasePending === true) this.#slots.delete(machine);
  }

  /** Releases the download slot, but not before the initrd download has ended, because GRUB fetches initrd and overlay in parallel. */
  release(machine: number): void {
    const slot = this.#slots.get(machine);
    if (slot?.isLoadingInitrd === true) slot.isReleasePending = true;
    else this.#slots.delete(machine);
  }

  /** Returns the number of machines ahead of this one, or undefined if it is not queued. */
  position(machine: number, nowMs: number): number | undefined {
    this.#removeExpired(nowMs);
    return this.#queue.get(machine)?.before;
  }

  /** Returns true if the machine has a download slot or waits for one. */
  holds(machine: number, nowMs: number): boolean {
    this.#removeExpired(nowMs);
    return this.#slots.has(machine) || this.#queue.has(machine);
  }

  counts(nowMs: number): { loading: number; waiting: number } {
    this.#removeExpired(nowMs);
    return { loading: this.#slots.size, waiting: this.#queue.size };
  }

  /** Returns true if there are more free slots than machines ahead of this one. */
  #hasFreeSlot(machine: number, nowMs: number): boolean {
    let free = this.#limits.machines - this.#slots.size;
    for (const [other, { polledMs }] of this.#queue) {
      if (free <= 0 || other === machine) break;
      if (nowMs - polledMs > this.#limits.pollTimeoutMs) this.#queue.delete(other);
      else free -= 1;
    }
    return free > 0;
  }

  /** Removes the slots and queue entries that have timed out, and renumbers the queue. */
  #removeExpired(nowMs: number): void {
    if (nowMs - this.#scannedMs < scanIntervalMs) return;
    this.#scannedMs = nowMs;
    const { progressMs, slotMs, pollTimeoutMs } = this.#limits;
    for (const [machine, slot] of this.#slots) {
      if (nowMs - slot.progressMs > progressMs || nowMs - slot.sinceMs > slotMs) this.#slots.delete(machine);
    }
    let before = 0;
    for (const [machine, waiting] of this.#queue) {
      if (nowMs - waiting.polledMs > pollTimeoutMs) this.#queue.delete(machine);
      else waiting.before = before++;
    }
  }
}
