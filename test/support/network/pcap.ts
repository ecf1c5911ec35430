/** One UDP datagram of a capture. */
export type Datagram = { from: string; to: string; sourcePort: number; targetPort: number; payload: Buffer };

// pcap-savefile(5), in the byte order of the machine that wrote it, which is this one; EN10MB link type.
const fileHeaderBytes = 24;
const recordHeaderBytes = 16;
const ethernetBytes = 14;

/** Yields the addresses and the payload of each complete IPv4 packet of one protocol in what `tcpdump -w -` wrote. */
function* packetsOf(
  capture: Buffer,
  protocol: number,
): Generator<{ from: string; to: string; body: Buffer }> {
  let at = fileHeaderBytes;
  while (at + recordHeaderBytes <= capture.length) {
    const length = capture.readUInt32LE(at + 8);
    const frame = capture.subarray(at + recordHeaderBytes, at + recordHeaderBytes + length);
    at += recordHeaderBytes + length;
    if (frame.length < length || frame.readUInt16BE(12) !== 0x0800) continue;
    const packet = frame.subarray(ethernetBytes);
    if (packet[9] !== protocol) continue;
    yield {
      from: packet.subarray(12, 16).join("."),
      to: packet.subarray(16, 20).join("."),
      body: packet.subarray(((packet[0] ?? 0) & 15) * 4, packet.readUInt16BE(2)),
    };
  }
}

/** Returns the UDP datagrams of a capture. */
export function readDatagrams(capture: Buffer): Datagram[] {
  return [...packetsOf(capture, 17)].map(({ from, to, body }) => ({
    from,
    to,
    sourcePort: body.readUInt16BE(0),
    targetPort: body.readUInt16BE(2),
    payload: body.subarray(8, body.readUInt16BE(4)),
  }));
}

/** One TCP segment of a capture. */
export type Segment = Datagram & { sequence: number; isSyn: boolean };

/** Returns the TCP segments of a capture. */
export function readSegments(capture: Buffer): Segment[] {
  return [...packetsOf(capture, 6)].map(({ from, to, body }) => ({
    from,
    to,
    sourcePort: body.readUInt16BE(0),
    targetPort: body.readUInt16BE(2),
    sequence: body.readUInt32BE(4),
    isSyn: (body.readUInt8(13) & 2) !== 0,
    payload: body.subarray((body.readUInt8(12) >> 4) * 4),
  }));
}
