import type { Ip } from "../../base/lib/ipv6.ts";

export type AdmissionLimits = {
  /** The maximum number of concurrent transfers. */
  transfers: number;
  /** The maximum number of concurrent transfers for one client address. */
  transfersPerClient: number;
};

/** Limits concurrent transfers, in total and per client. */
export class Admission {
  readonly #limits: AdmissionLimits;
  readonly #perClient = new Map<Ip, number>();
  #total = 0;

  constructor(limits: AdmissionLimits) {
    this.#limits = limits;
  }

  get total(): number {
    return this.#total;
  }

  /** Takes a transfer slot. If this returns true, the caller must call `leave` exactly once. */
  enter(peer: Ip): boolean {
    if (!this.mayEnter(peer)) return false;
    this.#total += 1;
    this.#perClient.set(peer, (this.#perClient.get(peer) ?? 0) + 1);
    return true;
  }

  mayEnter(peer: Ip): boolean {
    const ofPeer = this.#perClient.get(peer) ?? 0;
    return this.#total < this.#limits.transfers && ofPeer < this.#limits.transfersPerClient;
  }

  leave(peer: Ip): void {
    const ofPeer = (this.#perClient.get(peer) ?? 0) - 1;
    if (ofPeer > 0) this.#perClient.set(peer, ofPeer);
    else this.#perClient.delete(peer);
    this.#total -= 1;
  }
}
