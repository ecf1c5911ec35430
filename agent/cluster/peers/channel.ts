import type { Member } from "../../../common/membership.ts";

/**
 * A conversation with one member, one of many over the same connection. Messages arrive whole, in order, once. A handler that is
 * set late misses nothing: what came before is kept for it, and with it the sender's credit.
 */
export type Channel = {
  readonly peer: Member;
  readonly kind: string;
  /** Whether somebody waits for the other side, so that its silence is asked about at once (keep-alive.ts). At first: yes. */
  awaited: boolean;
  onMessage: ((kind: number, bytes: Uint8Array) => void) | undefined;
  /** `send` may be called again after it has returned false. */
  onDrain: (() => void) | undefined;
  /** The last of all. Without an error: the other side has ended, after all that it sent. */
  onClose: ((error?: Error) => void) | undefined;
  /**
   * Takes the message in any case, up to 16 MiB; false: wait for `onDrain` before the next. `kind` is one byte of the channel's own
   * meaning. Nothing happens on a channel that is closed. The bytes must not be changed afterwards.
   */
  send: (kind: number, bytes: Uint8Array) => boolean;
  /** No more messages come until `resume`; the other side stops for want of credit. */
  pause: () => void;
  resume: () => void;
  /** Nothing more will be sent. The channel closes when the other side has ended too. */
  end: () => void;
  /** Ends both directions at once; the other side's channel closes with an error of this text. */
  destroy: (reason: string) => void;
};

/** The other side has closed the channel with `destroy`. Any other error means that the connection has failed. */
export class ChannelReset extends Error {
  readonly reason: string;

  constructor(peer: string, reason: string) {
    super(`${peer}: ${reason}`);
    this.reason = reason;
  }
}

/** Takes a channel that a member opened. An error thrown here closes it with its message. */
export type ChannelHandler = (channel: Channel, hello: Uint8Array, from: Member) => void;

/** Everybody else in the cluster, as an agent reaches them. */
export type Peers = {
  /**
   * Resolves as soon as the connection is there: whatever is sent goes with the opening, in one flight. Rejects with an error that
   * names the member. `hello`: bytes, or an object that goes as JSON.
   */
  open: (memberId: number, kind: string, hello: Uint8Array | object) => Promise<Channel>;
  handle: (kind: string, handler: ChannelHandler) => void;
};

/** How a connection writes. False: it has enough for now, and says when not (`Mux.drained`). */
export type Transport = { write: (header: Buffer, payload?: Uint8Array) => boolean };

export function helloBytes(hello: Uint8Array | object): Uint8Array {
  return hello instanceof Uint8Array ? hello : Buffer.from(JSON.stringify(hello));
}
