import type { Member } from "../../../common/membership.ts";
import { type Channel, ChannelReset, type Peers } from "./channel.ts";

/**
 * The time limit for a member's response. The first request to a node includes a TLS handshake, which takes seconds if either side is
 * overloaded. A closed connection ends the wait at once.
 */
const answerLimitMs = 10_000;

/** The kind of the response, which is the only message of its channel. */
const answerKind = 1;

/** Sends a question as the hello of a channel. Returns the member's response, or undefined if there is none in time. */
export async function askMember(
  peers: Peers,
  member: Member,
  kind: string,
  hello: object,
): Promise<string | undefined> {
  const response = await responseOf(peers, member, kind, hello);
  return typeof response === "string" ? response : undefined;
}

/** Works like `askMember`, but distinguishes a member that refuses the question from a silent one. */
export function responseOf(
  peers: Peers,
  member: Member,
  kind: string,
  hello: object,
): Promise<string | ChannelReset | undefined> {
  const { promise, resolve } = Promise.withResolvers<string | ChannelReset | undefined>();
  const timer = setTimeout(resolve, answerLimitMs, undefined).unref();
  const opened = (channel: Channel): void => {
    channel.onMessage = (_kind, bytes) => {
      resolve(Buffer.from(bytes).toString());
      channel.end();
    };
    channel.onClose = (error) => resolve(error instanceof ChannelReset ? error : undefined);
  };
  // The opening is not awaited, because it can take longer than the time limit if the node is dead.
  peers.open(member.id, kind, hello).then(opened, () => resolve(undefined));
  return promise.finally(() => clearTimeout(timer));
}

export function reply(channel: Channel, text: string): void {
  channel.send(answerKind, Buffer.from(text));
  channel.end();
}
