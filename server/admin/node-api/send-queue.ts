import type { Duplex, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { pollSockets } from "../../base/lib/slices.ts";

/** TLS copies what it encrypts, so a large response is written in pieces. A response of one piece does not wait. */
const pieceBytes = 64 * 1024;

/** `holdMs`: a transfer that takes longer continues, but frees its slot, so that stalled clients do not stop the others. */
export type SendLimits = { slots: number; holdMs: number };

/** Paces the large responses that all running nodes request at once, and drops those whose client has gone. */
export class SendQueue {
  readonly #limits: SendLimits;
  readonly #waiting: (() => void)[] = [];
  #active = 0;

  constructor(limits: SendLimits = { slots: 8, holdMs: 250 }) {
    this.#limits = limits;
  }

  /** Writes the parts to `target` and ends it. `client` is its connection. Resolves with false if the client left while it waited. */
  async send(parts: readonly Uint8Array[], target: Writable, client: Duplex): Promise<boolean> {
    if (parts.reduce((sum, { length }) => sum + length, 0) <= pieceBytes) {
      if (client.destroyed) return false;
      await pipeline([Buffer.concat(parts)], target);
      return true;
    }
    const hasToWait = this.#active >= this.#limits.slots;
    if (hasToWait) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#active += 1;
    // A client such as `nc -N` closes its sending half at once, so that alone shows only after a wait that it has given up.
    if (client.destroyed || (hasToWait && client.readableEnded)) {
      client.destroy();
      this.#release();
      return false;
    }
    const slot = Promise.withResolvers<void>();
    const timer = setTimeout(slot.resolve, this.#limits.holdMs);
    void slot.promise.then(pollSockets).then(() => this.#release());
    try {
      await pipeline(inPieces(parts), target);
      return true;
    } finally {
      clearTimeout(timer);
      slot.resolve();
    }
  }

  /** The newest request is next. In an overload, the oldest would reach its client's time limit during the transfer. */
  #release(): void {
    const next = this.#waiting.pop();
    if (next === undefined) this.#active -= 1;
    else next();
  }
}

function* inPieces(parts: readonly Uint8Array[]): Generator<Uint8Array> {
  for (const part of parts)
    for (let at = 0; at < part.length; at += pieceBytes) yield part.subarray(at, at + pieceBytes);
}
