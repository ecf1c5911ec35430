import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { decode } from "../../server/netboot/dhcp/decode.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { createRack } from "../support/network/netns.ts";
import { exchange, rawDhcp, type RawHeader, rawOption } from "../support/network/raw-packets.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { until } from "../support/general/until.ts";

const discover = rawOption(53, [1]);
const pxe = rawOption(60, "PXEClient:Arch:00000:UNDI:002001");
const infinibandId = rawOption(61, Buffer.from("ff000000000002000002c9000002c90300112233", "hex"));

/** Options and header fields of DISCOVERs that dnsmasq answers. */
const oddDiscovers: Record<string, readonly [readonly number[], RawHeader?]> = {
  "no end option": [discover],
  "a truncated last option": [[...discover, 12, 200, 65]],
  "an option code without a length": [[...discover, 12]],
  "garbage after the end option": [[...discover, 255, 12, 200, 7]],
  "option 53 twice": [[...discover, ...discover, 255]],
  "option 53 with two bytes": [[...rawOption(53, [1, 0]), 255]],
  "option 53 last": [[...pxe, 0, 0, ...discover, 255]],
  "an empty client identifier": [[...discover, 61, 0, 255]],
  "an empty host name and vendor class": [[...discover, 12, 0, 60, 0, 255]],
  "a short requested address": [[...discover, ...rawOption(50, [10]), 255]],
  "a long requested address": [[...discover, ...rawOption(50, [0, 0, 0, 0, 0]), 255]],
  "a short server identifier": [[...discover, ...rawOption(54, [10, 0]), 255]],
  "a one-byte message size": [[...discover, ...rawOption(57, [1]), 255]],
  "a message size of 0": [[...discover, ...rawOption(57, [0, 0]), 255]],
  "a short subnet selection": [[...discover, ...rawOption(118, [10]), 255]],
  "an invalid option overload": [[...discover, ...rawOption(52, [4]), 255]],
  "a one-byte architecture": [[...discover, ...pxe, ...rawOption(93, [0]), 255]],
  "a three-byte architecture": [[...discover, ...pxe, ...rawOption(93, [0, 7, 0]), 255]],
  "a short UUID": [[...discover, ...pxe, ...rawOption(97, [0, 1, 2]), 255]],
  "truncated iPXE options": [
    [...discover, ...pxe, ...rawOption(77, "iPXE"), ...rawOption(175, [9, 200]), 255],
  ],
  "truncated relay information": [[...discover, ...rawOption(82, [1, 200]), 255]],
  "4,000 bytes": [[...discover, ...new Uint8Array(4000), 255]],
  "a stale ciaddr": [[...discover, 255], { ciaddr: [192, 0, 2, 7] }],
  "hardware type IEEE 802": [[...discover, 255], { htype: 6 }],
  "a hardware address of 16 bytes": [[...discover, 255], { hlen: 16 }],
  "an EUI-64 address": [[...discover, 255], { htype: 27, hlen: 8 }],
  InfiniBand: [[...discover, ...infinibandId, 255], { htype: 32, hlen: 0 }],
};

const read = "\0\u0001undionly.kpxe\0";

/** Read requests, and whether they get data (or an option acknowledgement) or an error. */
const oddReads: Record<string, readonly [string, "data" | "error"]> = {
  "upper-case mode": [`${read}OCTET\0`, "data"],
  padding: [`${read}octet\0\0\0\0`, "data"],
  "an option without a value": [`${read}octet\0blksize\0`, "data"],
  "an option that is not a number": [`${read}octet\0tsize\0x\0`, "data"],
  "leftovers after an empty string": [`${read}octet\0\0junk\0`, "data"],
  "an option that is not UTF-8": [`${read}octet\0\u00FF\u00FE\0x\0`, "data"],
  "a huge block size": [`${read}octet\0blksize\u000099999\0`, "data"],
  "a leading backslash": ["\0\u0001\\undionly.kpxe\0octet\0", "data"],
  "no mode": [read, "error"],
  "mode mail": [`${read}mail\0`, "error"],
  "no file name": ["\0\u0001", "error"],
  "an empty file name": ["\0\u0001\0octet\0", "error"],
  "a file name that is not UTF-8": ["\0\u0001undionly.kpxe\u00FF\0octet\0", "error"],
  "a file name of 3,000 bytes": [`\0\u0001${"a".repeat(3000)}\0octet\0`, "error"],
};

test("the head answers the odd requests that dnsmasq answers", async (t) => {
  const directory = temporaryDirectory(t);
  const rack = await createRack({
    networks: [
      { name: "br0", address: "10.77.0.1/24" },
      { name: "br1", address: "10.88.0.1/24" },
    ],
    clients: [
      { name: "of-head", address: "10.77.0.5/24" },
      { name: "of-dnsmasq", address: "10.88.0.5/24", network: "br1" },
    ],
  });
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
  });
  await head.start();
  const flags = [
    "--no-daemon --conf-file=/dev/null --port=0 --leasefile-ro --pid-file= --user=root --no-ping --bind-interfaces",
    `--interface=br1 --except-interface=lo --dhcp-range=10.88.0.100,10.88.0.150 --enable-tftp --tftp-root=${join(directory, "loaders")}`,
  ];
  let output = "";
  const dnsmasq = rack.spawn(rack.head, ["dnsmasq", ...flags.join(" ").split(" ")]);
  dnsmasq.stderr?.on("data", (text: Buffer) => (output += text.toString()));
  await until("dnsmasq starts", () => output.includes("IP range"));

  for (const [server, subnet] of [
    ["dnsmasq", "10.88.0"],
    ["head", "10.77.0"],
  ] as const) {
    await t.test(`${server}: DHCP`, async () => {
      const packets = Object.values(oddDiscovers).map(([options, header], index) =>
        rawDhcp(`52:54:00:00:01:${(index + 16).toString(16)}`, options, header),
      );
      const replies = await exchange(rack, `of-${server}`, [`${subnet}.255`, 67], packets);
      const isOffered = (reply: Buffer | undefined): boolean =>
        reply !== undefined && decode(reply).yiaddr.startsWith(subnet);
      assert.deepEqual(
        Object.keys(oddDiscovers).filter((_, index) => !isOffered(replies[index])),
        [],
      );
    });

    await t.test(`${server}: TFTP`, async () => {
      const packets = Object.values(oddReads).map(([text]) => Buffer.from(text, "latin1"));
      const replies = await exchange(rack, `of-${server}`, [`${subnet}.1`, 69], packets);
      const kinds: Record<number, string> = { 3: "data", 5: "error", 6: "data" };
      assert.deepEqual(
        Object.keys(oddReads).map((name, index) => `${name}: ${kinds[replies[index]?.[1] ?? 0]}`),
        Object.entries(oddReads).map(([name, [, expected]]) => `${name}: ${expected}`),
      );
    });
  }
});
