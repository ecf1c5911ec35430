import { randomBytes } from "node:crypto";
import { join } from "node:path";
import type { Rack } from "./netns.ts";

/** Returns a DHCP option as it is on the wire. */
export function rawOption(code: number, value: string | readonly number[] | Uint8Array): number[] {
  const bytes = typeof value === "string" ? [...Buffer.from(value)] : [...value];
  return [code, bytes.length, ...bytes];
}

export type RawHeader = {
  htype?: number;
  hlen?: number;
  ciaddr?: readonly number[];
  giaddr?: readonly number[];
};

/** Builds a DHCP request with the broadcast flag. `options` are not checked or terminated. */
export function rawDhcp(mac: string, options: readonly number[], header: RawHeader = {}): Buffer {
  const { htype = 1, hlen = 6, ciaddr = [], giaddr = [] } = header;
  const fixed = Buffer.alloc(240);
  fixed.set([1, htype, hlen, 0, ...randomBytes(4), 0, 0, 0x80, 0, ...ciaddr]);
  fixed.set(giaddr, 24);
  fixed.write(mac.replaceAll(":", ""), 28, "hex");
  fixed.set([99, 130, 83, 99], 236);
  return Buffer.concat([fixed, Buffer.from(options)]);
}

/** Sends datagrams from a client of the rack, one after the other, and returns the first reply to each. */
export async function exchange(
  rack: Rack,
  client: string,
  [address, port]: readonly [string, 67 | 69],
  datagrams: readonly Buffer[],
): Promise<(Buffer | undefined)[]> {
  const driver = [process.execPath, join(import.meta.dirname, "udp-exchange-driver.ts")];
  const place = [address, String(port), port === 67 ? "68" : "0"];
  const hex = datagrams.map((bytes) => bytes.toString("hex"));
  const { stdout } = await rack.exec(rack.client(client), [...driver, ...place, ...hex]);
  return stdout.split("\n").map((line) => (line === "-" ? undefined : Buffer.from(line, "hex")));
}
