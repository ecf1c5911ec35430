/** A bounded pool of equal-sized buffers. Callers wait in order when it is empty. */
export class BufferPool {
  readonly #bufferBytes: number;
  readonly #limit: number;
  readonly #free: Buffer[] = [];
  readonly #waiting: ((buffer: Buffer) => void)[] = [];
  #made = 0;

  constructor({ bufferBytes, limit }: { bufferBytes: number; limit: number }) {
    this.#bufferBytes = bufferBytes;
    this.#limit = limit;
  }

  /** Returns a buffer, which the caller must pass to `give` even after an error. */
  take(): Promise<Buffer> {
    const free = this.#free.pop();
    if (free !== undefined) return Promise.resolve(free);
    if (this.#made < this.#limit) {
      this.#made += 1;
      return Promise.resolve(Buffer.allocUnsafeSlow(this.#bufferBytes));
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  give(buffer: Buffer): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#free.push(buffer);
    else next(buffer);
  }
}
