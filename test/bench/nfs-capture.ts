import { readSegments, type Segment } from "../support/network/pcap.ts";

/** One RPC call and its reply, each without the record mark. */
export type RpcExchange = { call: Buffer; reply: Buffer };

/**
 * Returns the answered RPC calls to `port` in a capture, in the order in which each connection sent them.
 * @throws Error if the capture lacks a part of a connection
 */
export function readExchanges(capture: Buffer, port: number): RpcExchange[] {
  const segments = readSegments(capture);
  const connections = Map.groupBy(segments, ({ sourcePort, targetPort }) =>
    targetPort === port ? sourcePort : targetPort,
  );
  return [...connections.values()].flatMap((ofConnection) => {
    const calls = messagesOf(streamOf(ofConnection.filter(({ targetPort }) => targetPort === port)));
    const answers = messagesOf(streamOf(ofConnection.filter(({ targetPort }) => targetPort !== port)));
    // The server also sends calls of its own over this connection (RFC 8881 section 2.10.3).
    const isCall = (message: Buffer): boolean => message.readUInt32BE(4) === 0;
    const replies = new Map(
      answers.filter((each) => !isCall(each)).map((each) => [each.readUInt32BE(0), each]),
    );
    return calls.filter(isCall).flatMap((call) => {
      const reply = replies.get(call.readUInt32BE(0));
      return reply === undefined ? [] : [{ call, reply }];
    });
  });
}

/** Joins the segments of one direction, without retransmitted bytes. A connection that began before the capture gives nothing. */
function streamOf(segments: readonly Segment[]): Buffer {
  const syn = segments.findLastIndex(({ isSyn }) => isSyn);
  const start = segments[syn]?.sequence;
  if (start === undefined) return Buffer.alloc(0);
  const pieces = segments
    .slice(syn + 1)
    .filter(({ payload }) => payload.length > 0)
    .map(({ sequence, payload }) => ({ offset: (sequence - start - 1) >>> 0, payload }))
    .toSorted((left, right) => left.offset - right.offset);
  const parts: Buffer[] = [];
  let length = 0;
  for (const { offset, payload } of pieces) {
    if (offset > length) throw new Error(`the capture lacks ${offset - length} bytes of an NFS connection`);
    parts.push(payload.subarray(length - offset));
    length = Math.max(length, offset + payload.length);
  }
  return Buffer.concat(parts);
}

/** Splits a stream at its record marks (RFC 5531 section 11). An incomplete last message is left out. */
function messagesOf(stream: Buffer): Buffer[] {
  const messages: Buffer[] = [];
  let fragments: Buffer[] = [];
  for (let at = 0; at + 4 <= stream.length;) {
    const mark = stream.readUInt32BE(at);
    const end = at + 4 + (mark & 0x7f_ff_ff_ff);
    if (end > stream.length) break;
    fragments.push(stream.subarray(at + 4, end));
    if (mark >>> 31 === 1) {
      messages.push(Buffer.concat(fragments));
      fragments = [];
    }
    at = end;
  }
  return messages;
}
