/** A minimal DHCP client (RFC 2131) that shares no code with the server. */
import { randomBytes } from "node:crypto";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import type { DhcpRequest, Json } from "../fixtures.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { headAddress, relayAddress } from "./layout.ts";

const [discover, request] = [1, 3];
const requestedOptions = [1, 3, 6, 12, 15, 26, 42, 66, 67, 101, 119, 121, 224];

const addressBytes = (address: string): Buffer => Buffer.from(address.split(".").map(Number));

/** Obtains or renews a lease, and returns the address and options of the last reply. */
export async function exchange(client: DhcpRequest): Promise<Json> {
  await using socket = createSocket("udp4");
  socket.bind(client.relay ? 67 : 68);
  await once(socket, "listening");
  socket.setBroadcast(true);
  const id = randomBytes(4);
  const wanted = client.address === undefined ? {} : { 50: addressBytes(client.address) };
  if (client.renew) return decode(await send(socket, client, encode(client, id, request, {})));
  const offer = await send(socket, client, encode(client, id, discover, wanted));
  const selection = { 50: offer.subarray(16, 20), 54: addressBytes(headAddress) };
  return decode(await send(socket, client, encode(client, id, request, selection)));
}

function encode(client: DhcpRequest, id: Buffer, type: number, options: Record<number, Buffer>): Buffer {
  const header = Buffer.alloc(240);
  header.set([1, 1, 6, client.relay ? 1 : 0]);
  header.set(id, 4);
  header.writeUInt16BE(0x8000, 10);
  if (client.renew) header.set(addressBytes(client.address ?? ""), 12);
  if (client.relay) header.set(addressBytes(relayAddress), 24);
  header.write(client.mac.replaceAll(":", ""), 28, "hex");
  header.writeUInt32BE(0x63_82_53_63, 236);
  const all: [string, Buffer][] = [
    ["53", Buffer.of(type)],
    ["55", Buffer.from(requestedOptions)],
    ...Object.entries(options),
    ...Object.entries(client.options ?? {}).map(([code, hex]): [string, Buffer] => [
      code,
      Buffer.from(hex, "hex"),
    ]),
  ];
  const encoded = all.flatMap(([code, value]) => [Buffer.of(Number(code), value.length), value]);
  return Buffer.concat([header, ...encoded, Buffer.of(255)]);
}

async function send(socket: Socket, client: DhcpRequest, packet: Buffer): Promise<Buffer> {
  const reply = once(socket, "message", { signal: AbortSignal.timeout(scaled(10_000)) });
  socket.send(packet, 67, client.relay || client.renew ? headAddress : "255.255.255.255");
  return ((await reply) as [Buffer])[0];
}

function decode(packet: Buffer): Json {
  const options: Record<string, string> = {};
  for (let at = 240; at < packet.length && packet[at] !== 255;) {
    const code = packet.readUInt8(at++);
    if (code === 0) continue;
    const length = packet.readUInt8(at++);
    options[code] = packet.toString("hex", at, at + length);
    at += length;
  }
  return { address: packet.subarray(16, 20).join("."), options };
}
