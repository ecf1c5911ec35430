/** The same refusal is said again after this long. */
const repeatAfterMs = 3_600_000;

/** Bounds the memory that unauthenticated peers can consume with distinct rejection reasons. */
const rememberedLimit = 1000;

/** Says each refusal once per peer and reason. */
export class Refusals {
  readonly #say: (line: string) => void;
  readonly #saidMs = new Map<string, number>();

  constructor(say: (line: string) => void) {
    this.#say = say;
  }

  refuse(address: string, reason: string, nowMs: number): void {
    const key = `${address} ${reason}`;
    const saidMs = this.#saidMs.get(key);
    if (saidMs !== undefined && nowMs - saidMs < repeatAfterMs) return;
    if (this.#saidMs.size >= rememberedLimit) this.#saidMs.clear();
    this.#saidMs.set(key, nowMs);
    this.#say(`rejected a connection with ${address}: ${reason}`);
  }
}
