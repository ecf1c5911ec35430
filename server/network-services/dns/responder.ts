import { type Counters, namesUnder } from "../../base/lib/counters.ts";
import { unlessMalformed } from "../../base/lib/errors.ts";
import type { Ip } from "../../base/lib/ipv6.ts";
import {
  decodeQuery,
  encodeReply,
  encodeTruncated,
  maxMessageBytes,
  type Query,
  type Reply,
  udpLimit,
} from "./codec.ts";
import { decide, type Zones } from "./decide.ts";
import type { Forwarder, Transport } from "./forwarder.ts";

export type ResponderDeps = {
  zones: Zones;
  forwarder: Pick<Forwarder, "forward" | "servers">;
  /** Returns true for a client whose queries are forwarded. */
  isServed: (client: Ip) => boolean;
  counters: Counters;
};

const receivedName = namesUnder("received");
const sentName = namesUnder("sent");

/**
 * Returns the response to a message, or undefined if the message is malformed. A local answer is synchronous, and its
 * bytes are valid until the next call.
 */
export function respond(
  deps: ResponderDeps,
  bytes: Buffer,
  client: Ip,
  transport: Transport,
): Buffer | Promise<Buffer> | undefined {
  const { zones, forwarder, counters } = deps;
  counters.add(receivedName(transport));
  const query = unlessMalformed(() => decodeQuery(bytes));
  if (query === undefined) {
    counters.add("dropped.malformed");
    return undefined;
  }
  const decision = decide(query, zones);
  const recursion = deps.isServed(client) && forwarder.servers().length > 0;
  if (decision === "forward" && recursion) return forward(deps, Buffer.from(bytes), client, transport);
  const reply: Reply = decision === "forward" ? { rcode: "REFUSED" } : decision;
  counters.add(sentName(reply.rcode));
  return encodeReply(query, reply, { limit: limitOf(query, transport), recursion });
}

async function forward(
  deps: ResponderDeps,
  bytes: Buffer,
  client: Ip,
  transport: Transport,
): Promise<Buffer> {
  // The first decoding refers to the receive buffer, which is reused.
  const query = decodeQuery(bytes);
  const question = query.question?.bytes ?? Buffer.alloc(0);
  const limit = limitOf(query, transport);
  const response = await deps.forwarder.forward({ bytes, question, transport, client });
  if (response !== undefined)
    return response.length <= limit ? response : Buffer.from(encodeTruncated(query));
  deps.counters.add(sentName("SERVFAIL"));
  return Buffer.from(encodeReply(query, { rcode: "SERVFAIL" }, { limit, recursion: true }));
}

function limitOf(query: Query, transport: Transport): number {
  return transport === "udp" ? udpLimit(query) : maxMessageBytes;
}
