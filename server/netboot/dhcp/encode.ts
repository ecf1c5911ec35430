import { ByteWriter } from "../../base/lib/bytes.ts";
import { ipv4ToNumber } from "../../base/lib/ipv4.ts";
import { wireOrder } from "../../state/dhcp-options/option-table.ts";
import {
  type DhcpPacket,
  endCode,
  fileBytes,
  headerBytes,
  magicCookie,
  noAddress,
  overloadCode,
  relayAgentCode,
  snameBytes,
} from "./packet.ts";

/** An encoded message, and the codes of the options that did not fit in it. */
export type Encoded = { bytes: Uint8Array; dropped: readonly number[] };

/** A BOOTP message has at least 300 bytes (RFC 951 section 3), and some relays and ROMs enforce that. */
const minBytes = 300;
/**
 * Size of the IPv4 and UDP headers, which option 57 includes (RFC 2131 section 2: 576 is the size of the IP datagram).
 */
const ipUdpBytes = 28;
const smallestLimit = 576;
/**
 * The upper limit on the size of a reply, even if the client announces a larger limit. A reply must fit in one Ethernet
 * frame, because firmware drops IP fragments.
 */
const largestLimit = 1500;
/**
 * Each field that holds options needs one byte for the end option. Option 52 (overload) needs three bytes: code, length
 * and value.
 */
const endBytes = 1;
const overloadBytes = 3;
/** The maximum length of one option's value. A longer value is split into consecutive options (RFC 3396 section 6). */
const pieceBytes = 255;

const nothing: readonly number[] = [];

/**
 * Returns the maximum length of a reply, based on the client's option 57. The value is capped, because EDK2 announces
 * 65280 bytes in its REQUEST.
 */
export function replyLimit(maxMessageBytes: number | undefined): number {
  const announced = maxMessageBytes ?? smallestLimit;
  return Math.min(Math.max(announced, smallestLimit), largestLimit) - ipUdpBytes;
}

/**
 * Encodes a message of at most `maxBytes`. Known options are written first, in the order of the option table, then
 * unknown options by code, and option 82 last. Options that do not fit in the options field go into the `file` and
 * `sname` fields if those fields are empty (option 52). Options that fit nowhere are omitted. Reusing a `writer`
 * overwrites the previous message that was encoded with that writer.
 */
export function encode(
  packet: DhcpPacket,
  maxBytes: number = replyLimit(largestLimit),
  writer: ByteWriter = new ByteWriter(),
): Encoded {
  const { codes, values } = inOrder(packet.options);
  let size = headerBytes + endBytes;
  for (const value of values) size += optionBytes(value);
  writer.reset();
  writeHeader(writer, packet);
  if (size > maxBytes) return encodeOverloaded(writer, packet, { codes, values }, maxBytes);
  writeText(writer, packet.sname, snameBytes);
  writeText(writer, packet.file, fileBytes);
  writer.u32(magicCookie);
  for (let at = 0; at < codes.length; at += 1) {
    writeOption(writer, codes[at] ?? 0, values[at] ?? noBytes);
  }
  return finish(writer, nothing);
}

/** Returns true if all options fit into the options field of a message of at most `maxBytes`. */
export function fits({ options }: DhcpPacket, maxBytes: number): boolean {
  return (
    options.values().reduce((size, value) => size + optionBytes(value), headerBytes + endBytes) <= maxBytes
  );
}

/** Option codes and their values, as parallel arrays. */
type InOrder = { codes: readonly number[]; values: readonly Uint8Array[] };

const noBytes = new Uint8Array();

/**
 * Sorts options for encoding. Insertion sort is used, because there are only about a dozen options and they are nearly
 * in order.
 */
function inOrder(options: ReadonlyMap<number, Uint8Array>): InOrder {
  const codes: number[] = [];
  const values: Uint8Array[] = [];
  for (const [code, value] of options) {
    let at = codes.length;
    codes.push(code);
    values.push(value);
    for (; at > 0; at -= 1) {
      const before = codes[at - 1] ?? 0;
      if (wireOrder(before, code) <= 0) break;
      codes[at] = before;
      values[at] = values[at - 1] ?? noBytes;
    }
    codes[at] = code;
    values[at] = value;
  }
  return { codes, values };
}

/** Encodes a message whose options do not all fit in the options field. */
function encodeOverloaded(
  writer: ByteWriter,
  packet: DhcpPacket,
  { codes, values }: InOrder,
  maxBytes: number,
): Encoded {
  const options = codes.map((code, at): Placed => ({ code, value: values[at] ?? noBytes }));
  const layout = place(options, packet, maxBytes - headerBytes - endBytes);
  if (layout.sname.length === 0) writeText(writer, packet.sname, snameBytes);
  else writeField(writer, layout.sname, snameBytes);
  if (layout.file.length === 0) writeText(writer, packet.file, fileBytes);
  else writeField(writer, layout.file, fileBytes);
  writer.u32(magicCookie);
  for (const { code, value } of layout.main) writeOption(writer, code, value);
  return finish(writer, layout.dropped);
}

function finish(writer: ByteWriter, dropped: readonly number[]): Encoded {
  writer.u8(endCode);
  if (writer.length < minBytes) writer.zeros(minBytes - writer.length);
  return { bytes: writer.finish(), dropped };
}

type Placed = { code: number; value: Uint8Array };
type Layout = { main: Placed[]; file: Placed[]; sname: Placed[]; dropped: number[] };

/**
 * Distributes the options over the `options`, `file` and `sname` fields. `freeBytes` is the number of bytes available in the
 * `options` field.
 */
function place(options: readonly Placed[], packet: DhcpPacket, freeBytes: number): Layout {
  const layout: Layout = { main: [], file: [], sname: [], dropped: [] };
  // Reserve space for option 82, because the relay drops a reply that does not echo the whole option (RFC 3046 section
  // 2.1.1).
  const relayAgent = packet.options.get(relayAgentCode);
  let mainFree = freeBytes - overloadBytes - (relayAgent === undefined ? 0 : optionBytes(relayAgent));
  let fileFree = packet.file === "" ? fileBytes - endBytes : 0;
  let snameFree = packet.sname === "" ? snameBytes - endBytes : 0;
  for (const entry of options) {
    const size = optionBytes(entry.value);
    if (entry.code === relayAgentCode) {
      layout.main.push(entry);
    } else if (size <= mainFree) {
      layout.main.push(entry);
      mainFree -= size;
    } else if (size <= fileFree) {
      layout.file.push(entry);
      fileFree -= size;
    } else if (size <= snameFree) {
      layout.sname.push(entry);
      snameFree -= size;
    } else {
      layout.dropped.push(entry.code);
    }
  }
  const overload = (layout.file.length > 0 ? 1 : 0) + (layout.sname.length > 0 ? 2 : 0);
  if (overload > 0) layout.main.splice(1, 0, { code: overloadCode, value: Uint8Array.of(overload) });
  return layout;
}

function writeOption(writer: ByteWriter, code: number, value: Uint8Array): void {
  if (value.length <= pieceBytes) {
    writer.u8(code).u8(value.length).bytes(value);
    return;
  }
  for (let at = 0; at < value.length; at += pieceBytes) {
    const part = value.subarray(at, at + pieceBytes);
    writer.u8(code).u8(part.length).bytes(part);
  }
}

/** Returns the encoded size of an option, including the code and length bytes of each part. */
function optionBytes(value: Uint8Array): number {
  return value.length + 2 * Math.max(1, Math.ceil(value.length / pieceBytes));
}

function writeHeader(writer: ByteWriter, packet: DhcpPacket): void {
  writer.u8(packet.op).u8(packet.htype).u8(packet.hlen).u8(packet.hops);
  writer.u32(packet.xid).u16(packet.secs).u16(packet.flags);
  writeAddress(writer, packet.ciaddr);
  writeAddress(writer, packet.yiaddr);
  writeAddress(writer, packet.siaddr);
  writeAddress(writer, packet.giaddr);
  writer.bytes(packet.chaddr);
}

function writeAddress(writer: ByteWriter, address: DhcpPacket["ciaddr"]): void {
  writer.u32(address === noAddress ? 0 : ipv4ToNumber(address));
}

/**
 * Writes a text field, padded with NUL bytes. Long text is truncated to leave at least one NUL, because some firmware
 * needs the terminator.
 */
function writeText(writer: ByteWriter, value: string, width: number): void {
  if (value === "") {
    writer.zeros(width);
    return;
  }
  const bytes = Buffer.from(value, "latin1").subarray(0, width - 1);
  writer.bytes(bytes).zeros(width - bytes.length);
}

function writeField(writer: ByteWriter, options: readonly Placed[], width: number): void {
  const end = writer.length + width;
  for (const { code, value } of options) writeOption(writer, code, value);
  writer.u8(endCode);
  writer.zeros(end - writer.length);
}
