/** Limits of the boot queue. Times are in milliseconds. */
export type AdmissionLimits = {
  /** Number of download slots: the machines that may fetch kernel and initrd at the same time. */
  machines: number;
  /** A slot is released after this time without download progress, because the machine was probably switched off. */
  progressMs: number;
  /** Maximum time that a machine can hold a slot, so that a machine with a bad cable does not block the others. */
  turnMs: number;
  /** Maximum script requests that a machine can send during one slot while others wait, so that a reboot loop cannot block the queue. */
  placeMs: number;
  /** Maximum script requests from a machine that holds a slot while others wait, so that a reboot loop cannot block the queue. */
  scripts: number;
};

export const defaultTurnLimits: Omit<AdmissionLimits, "machines"> = {
  progressMs: 60_000,
  turnMs: 600_000,
  placeMs: 30_000,
  scripts: 3,
};

/** `before` is the number of machines ahead in the queue. `joined` is true if this request added the machine to the queue. */
export type Turn = { kind: "go" } | { kind: "wait"; before: number; joined: boolean };

/** A download slot. `initrdOpen`: the initrd download is in progress. `over`: the slot is released when that download ends. */
type Loading = {
  sinceMs: number;
  progressMs: number;
  scripts: number;
  initrdOpen?: boolean;
  over?: boolean;
};
type Waiting = { askedMs: number; before: number };

/** Minimum interval between scans that update queue positions and remove expired machines. */
const lookMs = 250;

/**
 * The boot queue. It limits how many machines download at the same time; the rest wait in the order of their first request. A waiting
 * machine repeats its request until it gets a download slot. Machines are identified by node ID.
 */
export class Admission {
  readonly #limits: AdmissionLimits;
  readonly #loading = new Map<number, Loading>();
  /** The queued machines, in the order of their first request. */
  readonly #line = new Map<number, Waiting>();
  #lookedMs = -Infinity;

  constructor(limits: AdmissionLimits) {
    this.#limits = limits;
  }

  /** Handles a request for a boot script: grants a download slot or queues the machine. */
  ask(machine: number, nowMs: number): Turn {
    this.#look(nowMs);
    const loading = this.#loading.get(machine);
    if (loading !== undefined) {
      Object.assign(loading, { scripts: loading.scripts + 1, initrdOpen: false, over: false });
      if (loading.scripts <= this.#limits.scripts || this.#line.size === 0) return { kind: "go" };
      this.#loading.delete(machine);
    }
    if (this.#mayLoad(machine, nowMs)) {
      this.#line.delete(machine);
      this.#loading.set(machine, { sinceMs: nowMs, progressMs: nowMs, scripts: 1 });
      return { kind: "go" };
    }
    const waiting = this.#line.get(machine);
    if (waiting === undefined) {
      const before = this.#line.size;
      this.#line.set(machine, { askedMs: nowMs, before });
      return { kind: "wait", before, joined: true };
    }
    waiting.askedMs = nowMs;
    return { kind: "wait", before: waiting.before, joined: false };
  }

  /**
   * Grants a download slot for the root image, even if all slots are in use, because the machine is already booting. Its earlier slot may
   * have been lost through a timeout or a restart of the head.
   */
  enter(machine: number, nowMs: number): void {
    this.#line.delete(machine);
    if (this.#loading.has(machine)) return;
    this.#loading.set(machine, { sinceMs: nowMs, progressMs: nowMs, scripts: 1 });
  }

  /** Records that the machine has downloaded part of a file. */
  progress(machine: number, nowMs: number): void {
    const loading = this.#loading.get(machine);
    if (loading !== undefined) loading.progressMs = nowMs;
  }

  /** Records the start of the initrd download, or its end if `isWhole` is true. */
  initrd(machine: number, isWhole: boolean): void {
    const loading = this.#loading.get(machine);
    if (loading === undefined) return;
    loading.initrdOpen = !isWhole;
    if (isWhole && loading.over === true) this.#loading.delete(machine);
  }

  /** Releases the download slot, but not before the initrd download has ended, because GRUB fetches initrd and overlay in parallel. */
  done(machine: number): void {
    const loading = this.#loading.get(machine);
    if (loading?.initrdOpen === true) loading.over = true;
    else this.#loading.delete(machine);
  }

  /** Returns the number of machines ahead of this one, or undefined if it is not queued. */
  placeOf(machine: number, nowMs: number): number | undefined {
    this.#look(nowMs);
    return this.#line.get(machine)?.before;
  }

  /** Returns true if the machine has a download slot or waits for one. */
  holds(machine: number, nowMs: number): boolean {
    this.#look(nowMs);
    return this.#loading.has(machine) || this.#line.has(machine);
  }

  counts(nowMs: number): { loading: number; waiting: number } {
    this.#look(nowMs);
    return { loading: this.#loading.size, waiting: this.#line.size };
  }

  /** Returns true if there are more free slots than machines ahead of this one. */
  #mayLoad(machine: number, nowMs: number): boolean {
    let free = this.#limits.machines - this.#loading.size;
    for (const [other, { askedMs }] of this.#line) {
      if (free <= 0 || other === machine) break;
      if (nowMs - askedMs > this.#limits.placeMs) this.#line.delete(other);
      else free -= 1;
    }
    return free > 0;
  }

  #look(nowMs: number): void {
    if (nowMs - this.#lookedMs < lookMs) return;
    this.#lookedMs = nowMs;
    const { progressMs, turnMs, placeMs } = this.#limits;
    for (const [machine, turn] of this.#loading) {
      if (nowMs - turn.progressMs > progressMs || nowMs - turn.sinceMs > turnMs)
        this.#loading.delete(machine);
    }
    let before = 0;
    for (const [machine, waiting] of this.#line) {
      if (nowMs - waiting.askedMs > placeMs) this.#line.delete(machine);
      else waiting.before = before++;
    }
  }
}
