import { messageOf } from "../../../common/errors.ts";
import type { Member } from "../../../common/membership.ts";
import { type Channel, ChannelReset } from "./channel.ts";
import { frameHeader, frameType, partBytes, PeerFrameError } from "./frames.ts";

/** Bytes that may be under way in one direction of a channel: over 1 ms of round trip, 2 GB/s. */
export const windowBytes = 2 << 20;

/** Credit is given back in lots. */
const creditLot = windowBytes / 4;

export const messageLimit = 16 << 20;

/** An empty message costs something too: nobody is to be filled up with them. */
const messageCost = 16;

type Piece = { kind: number; bytes: Uint8Array; at: number };

export type ChannelDeps = {
  number: number;
  kind: string;
  peer: Member;
  write: (header: Buffer, payload?: Uint8Array) => void;
  isFull: () => boolean;
  /** To be asked for its next piece when the connection takes one. */
  wait: (channel: MuxChannel) => void;
  forget: () => void;
};

export class MuxChannel implements Channel {
  readonly peer: Member;
  readonly kind: string;
  awaited = true;
  onDrain: (() => void) | undefined;
  readonly #deps: ChannelDeps;
  #onMessage: Channel["onMessage"];
  #onClose: Channel["onClose"];
  /** To be sent. */
  #queue: Piece[] = [];
  #credit = windowBytes;
  /** `send` said false. */
  #stuffed = false;
  #ended = false;
  #endSent = false;
  /** Came, and not taken yet. */
  #inbox: { kind: number; bytes: Uint8Array; cost: number }[] = [];
  #pieces: Buffer[] = [];
  #pieceBytes = 0;
  /** What the other side may still send, and what of it is to be given back. */
  #granted = windowBytes;
  #toGrant = 0;
  #paused = false;
  #delivering = false;
  #peerEnded = false;
  #isClosed = false;
  #closedWith: { error?: Error } | undefined;

  constructor(deps: ChannelDeps) {
    this.#deps = deps;
    this.peer = deps.peer;
    this.kind = deps.kind;
  }

  get onMessage(): Channel["onMessage"] {
    return this.#onMessage;
  }

  set onMessage(handler: Channel["onMessage"]) {
    this.#onMessage = handler;
    this.#deliver();
  }

  get onClose(): Channel["onClose"] {
    return this.#onClose;
  }

  set onClose(handler: Channel["onClose"]) {
    this.#onClose = handler;
    this.#sayClosed();
  }

  send(kind: number, bytes: Uint8Array): boolean {
    if (this.#ended || this.#isClosed) return true;
    if (bytes.length > messageLimit)
      throw new Error(`message too large: ${bytes.length} bytes; the limit is ${messageLimit}`);
    this.#queue.push({ kind, bytes, at: 0 });
    this.#flush();
    this.#stuffed = this.#queue.length > 0;
    return !this.#stuffed;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#deliver();
  }

  end(): void {
    if (this.#ended || this.#isClosed) return;
    this.#ended = true;
    this.#flush();
  }

  destroy(reason: string): void {
    if (this.#isClosed) return;
    const why = Buffer.from(reason);
    this.#deps.write(frameHeader(frameType.reset, this.#deps.number, 0, why.length), why);
    this.#inbox = [];
    this.closed(new Error(reason));
  }

  /** Sends one piece, if it may. True: it wants another turn. */
  sendPiece(): boolean {
    const piece = this.#queue[0];
    if (piece !== undefined && this.#credit > 0) this.#write(piece);
    const more = this.#queue.length > 0 && this.#credit > 0;
    if (!more) this.#emptied();
    return more;
  }

  takePiece(kind: number | undefined, payload: Buffer): void {
    const cost = payload.length + messageCost;
    this.#granted -= cost;
    // The sender may overdraw by its last piece.
    if (this.#peerEnded || this.#granted < -(partBytes + messageCost))
      throw new PeerFrameError(
        "data received beyond the flow-control window or after the end of the channel",
      );
    this.#pieces.push(payload);
    this.#pieceBytes += payload.length;
    if (this.#pieceBytes > messageLimit)
      throw new PeerFrameError(`message larger than ${messageLimit} bytes`);
    if (kind === undefined) {
      this.#grant(cost);
      return;
    }
    const bytes = this.#pieces.length === 1 ? payload : Buffer.concat(this.#pieces, this.#pieceBytes);
    this.#pieces = [];
    this.#pieceBytes = 0;
    this.#inbox.push({ kind, bytes, cost });
    this.#deliver();
  }

  takeCredit(bytes: number): void {
    this.#credit += bytes;
    this.#flush();
    if (this.#queue.length === 0) this.#emptied();
  }

  takeEnd(): void {
    this.#peerEnded = true;
    this.#deliver();
  }

  takeReset(reason: string): void {
    this.closed(new ChannelReset(this.peer.name, reason));
  }

  /** Closes the channel after delivering the data already received. */
  closed(error?: Error): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#queue = [];
    this.#deps.forget();
    this.#closedWith = error === undefined ? {} : { error };
    this.#deliver();
  }

  #flush(): void {
    for (let [piece] = this.#queue; piece !== undefined && this.#credit > 0; [piece] = this.#queue) {
      if (this.#deps.isFull()) {
        this.#deps.wait(this);
        return;
      }
      this.#write(piece);
    }
    if (this.#queue.length === 0) this.#emptied();
  }

  #write(piece: Piece): void {
    const { bytes, at, kind } = piece;
    const end = Math.min(bytes.length, at + partBytes);
    const payload = at === 0 && end === bytes.length ? bytes : bytes.subarray(at, end);
    const last = end === bytes.length;
    this.#credit -= payload.length + messageCost;
    if (last) this.#queue.shift();
    else piece.at = end;
    const { number } = this.#deps;
    const type = last ? frameType.message : frameType.part;
    this.#deps.write(frameHeader(type, number, last ? kind : 0, payload.length), payload);
  }

  /** Nothing waits any more. */
  #emptied(): void {
    if (this.#queue.length > 0) return;
    if (this.#ended && !this.#endSent) {
      this.#endSent = true;
      this.#deps.write(frameHeader(frameType.end, this.#deps.number));
      this.#closeWhenOver();
    } else if (this.#stuffed) {
      this.#stuffed = false;
      this.onDrain?.();
    }
  }

  #deliver(): void {
    if (this.#delivering) return;
    this.#delivering = true;
    try {
      while (!this.#paused && this.#onMessage !== undefined) {
        const message = this.#inbox.shift();
        if (message === undefined) break;
        this.#grant(message.cost);
        this.#onMessage(message.kind, message.bytes);
      }
    } catch (error) {
      // What one member says must not end the agent, and with it the jobs of all others.
      this.destroy(messageOf(error));
    } finally {
      this.#delivering = false;
    }
    this.#closeWhenOver();
    this.#sayClosed();
  }

  #grant(cost: number): void {
    this.#toGrant += cost;
    if (this.#toGrant < creditLot || this.#isClosed) return;
    const credit = Buffer.allocUnsafe(4);
    credit.writeUInt32LE(this.#toGrant, 0);
    this.#granted += this.#toGrant;
    this.#toGrant = 0;
    this.#deps.write(frameHeader(frameType.credit, this.#deps.number, 0, 4), credit);
  }

  #closeWhenOver(): void {
    if (this.#peerEnded && this.#endSent && !this.#isClosed && this.#inbox.length === 0) this.closed();
  }

  #sayClosed(): void {
    if (this.#closedWith === undefined || this.#onClose === undefined || this.#inbox.length > 0) return;
    const { error } = this.#closedWith;
    this.#closedWith = undefined;
    this.#onClose(error);
  }
}
