/** Shorter pieces are copied into one: that costs less than a system call for each when they are sent. */
export const leastSharedBytes = 16 * 1024;

/** A byte sequence stored in pieces. Long pieces are shared between ropes without copying, so they must not be modified. */
export class Rope {
  readonly length: number;
  readonly #pieces: Uint8Array[] = [];

  constructor(pieces: readonly Uint8Array[]) {
    const short: Uint8Array[] = [];
    for (const piece of pieces) {
      if (piece.length < leastSharedBytes) short.push(piece);
      else this.#pieces.push(Buffer.concat(short.splice(0)), piece);
    }
    this.#pieces.push(Buffer.concat(short));
    this.length = this.#pieces.reduce((sum, { length }) => sum + length, 0);
  }

  /** From `offset` to the end of the piece that it is in, never a copy. Empty only at the rope's end and behind it. */
  pieceFrom(offset: number): Uint8Array {
    let within = offset;
    for (const piece of this.#pieces) {
      if (within < piece.length) return piece.subarray(within);
      within -= piece.length;
    }
    return new Uint8Array();
  }

  /** As Uint8Array's, for offsets from 0 up; a copy where it spans pieces. */
  subarray(from = 0, to = this.length): Uint8Array {
    const parts: Uint8Array[] = [];
    for (let at = from; at < Math.min(to, this.length);) {
      const part = this.pieceFrom(at).subarray(0, to - at);
      if (part.length === to - from) return part;
      parts.push(part);
      at += part.length;
    }
    return Buffer.concat(parts);
  }
}
