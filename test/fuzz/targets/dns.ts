import assert from "node:assert/strict";
import dnsPacket from "dns-packet";
import { respond } from "../../../server/network-services/dns/responder.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import { dnsQuery, dnsScene, withEdns } from "../../support/network/dns-scene.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const { deps } = dnsScene();

/** Its queries are not forwarded, so every response is synchronous. */
const client = "192.0.2.7" as Ipv4;

const records: dnsPacket.Answer[] = [
  { type: "TXT", name: "a", data: ["b"] },
  { type: "SOA", name: "cluster.lan", data: { mname: "a", rname: "b" } },
  { type: "NSEC", name: "a", data: { nextDomain: "b", rrtypes: ["A", "MX"] } },
];

/** Requests, through the codec library and the decision to the encoded response. */
export const dnsRequest: FuzzTarget = {
  name: "dns-request",
  seeds: [
    dnsQuery("n001.cluster.lan"),
    dnsQuery("n002.cluster.lan", "AAAA", withEdns(1232)),
    dnsQuery("cluster.lan", "ANY", { authorities: records }),
    dnsQuery("11.1.0.10.in-addr.arpa", "PTR"),
    dnsQuery(`2.1.${"0.".repeat(26)}7.7.d.f.ip6.arpa`, "PTR"),
  ].map((bytes) => new Uint8Array(bytes)),
  words: [
    "\u0007cluster\u0003lan\0",
    "\u0007in-addr\u0004arpa\0",
    "\u0003ip6",
    "\u0003255",
    "\u00C0\u000C",
    "\0\0\u0029",
  ].map((text) => new Uint8Array(Buffer.from(text, "latin1"))),
  longest: 1500,
  rooms: ["/server/network-services/dns/", "/dns-packet/"],
  run: (bytes) => {
    const query = Buffer.from(bytes);
    const response = respond(deps, query, client, "udp");
    if (response === undefined) return;
    assert.ok(response instanceof Buffer);
    const { id, type, additionals = [] } = dnsPacket.decode(response);
    assert.deepEqual(
      [id, type, dnsPacket.decode.bytes],
      [query.readUInt16BE(0), "response", response.length],
    );
    assert.ok(response.length <= (additionals.length === 0 ? 512 : 4096));
  },
};
