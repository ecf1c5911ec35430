import assert from "node:assert/strict";
import { test } from "node:test";
import dnsPacket, { type OptAnswer } from "dns-packet";
import type { Transport } from "../../../../server/network-services/dns/forwarder.ts";
import { respond } from "../../../../server/network-services/dns/responder.ts";
import { parseNameservers } from "../../../../server/network-services/dns/system-resolvers.ts";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import type { Lease } from "../../../../server/state/model/node.ts";
import {
  dnsNode,
  dnsQuery,
  type DnsScene,
  dnsScene,
  servedClient,
  withEdns,
} from "../../../support/network/dns-scene.ts";

type Response = dnsPacket.DecodedPacket & { rcode: string };

function exchange(
  { deps }: DnsScene,
  query: Buffer,
  transport: Transport = "udp",
  client = servedClient,
): Response {
  const bytes = respond(deps, query, client, transport);
  assert.ok(bytes instanceof Buffer, "expected a local answer");
  return dnsPacket.decode(Buffer.from(bytes)) as Response;
}

/** Returns the response code with the answers, or with the zone of the SOA record. */
function lookUp(scene: DnsScene, name: string, type = "A"): string {
  if (respond(scene.deps, dnsQuery(name, type), servedClient, "udp") instanceof Promise) return "forwarded";
  const { rcode, answers = [], authorities = [] } = exchange(scene, dnsQuery(name, type));
  const data = answers.map((each) =>
    "data" in each && typeof each.data === "string" ? each.data : each.type,
  );
  return [rcode, ...data, ...authorities.map((each) => `${each.type}:${each.name}`)].join(" ");
}

const reverse6 = (last: string): string =>
  `${`fd77${last.padStart(28, "0")}`.split("").toReversed().join(".")}.ip6.arpa`;

const cases: readonly (readonly [string, string, string])[] = [
  ["n001.cluster.lan", "A", "NOERROR 10.0.1.11"],
  ["N001.Cluster.LAN", "A", "NOERROR 10.0.1.11"],
  ["n001.r2.racks.cluster.lan", "A", "NOERROR 10.0.1.11"],
  ["n001", "A", "NOERROR 10.0.1.11"],
  ["n002.cluster.lan", "AAAA", "NOERROR fd77::12"],
  ["pc1.cluster.lan", "ANY", "NOERROR 10.0.1.1 fd77::1"],
  ["n001.cluster.lan", "AAAA", "NOERROR SOA:cluster.lan"],
  ["n001.cluster.lan", "MX", "NOERROR SOA:cluster.lan"],
  ["n001.cluster.lan", "UNKNOWN_65", "NOERROR SOA:cluster.lan"],
  ["n009.cluster.lan", "A", "NXDOMAIN SOA:cluster.lan"],
  ["x.n001.cluster.lan", "A", "NXDOMAIN SOA:cluster.lan"],
  ["n009.r2.racks.cluster.lan", "A", "NXDOMAIN SOA:r2.racks.cluster.lan"],
  ["racks.cluster.lan", "A", "NOERROR SOA:cluster.lan"],
  ["cluster.lan", "SOA", "NOERROR SOA"],
  ["cluster.lan", "NS", "NOERROR pc1.cluster.lan"],
  ["cluster.lan", "A", "NOERROR SOA:cluster.lan"],
  ["cluster.lan", "AXFR", "REFUSED"],
  ["11.1.0.10.in-addr.arpa", "PTR", "NOERROR n001.cluster.lan"],
  ["1.1.0.10.in-addr.arpa", "PTR", "NOERROR pc1.cluster.lan"],
  ["11.1.0.10.in-addr.arpa", "A", "NOERROR SOA:1.0.10.in-addr.arpa"],
  ["13.1.0.10.in-addr.arpa", "PTR", "NXDOMAIN SOA:1.0.10.in-addr.arpa"],
  ["011.1.0.10.in-addr.arpa", "PTR", "NXDOMAIN SOA:1.0.10.in-addr.arpa"],
  ["1.0.10.in-addr.arpa", "SOA", "NOERROR SOA"],
  ["7.11.10.in-addr.arpa", "PTR", "NOERROR SOA:11.10.in-addr.arpa"],
  ["1.7.12.10.in-addr.arpa", "PTR", "forwarded"],
  ["70.5.168.192.in-addr.arpa", "PTR", "NXDOMAIN SOA:5.168.192.in-addr.arpa"],
  ["7.5.168.192.in-addr.arpa", "PTR", "forwarded"],
  ["10.in-addr.arpa", "SOA", "forwarded"],
  [reverse6("12"), "PTR", "NOERROR n002-lan0.cluster.lan"],
  [reverse6("13"), "PTR", "NXDOMAIN SOA:0.0.0.0.0.0.0.0.0.0.0.0.7.7.d.f.ip6.arpa"],
  ["mycluster.lan", "A", "forwarded"],
  ["n001.example.org", "A", "forwarded"],
  ["org", "NS", "forwarded"],
  [".", "NS", "forwarded"],
];

test("names get an answer, an empty answer or NXDOMAIN, or are forwarded", () => {
  const scene = dnsScene();
  assert.deepEqual(
    cases.map(([name, type]) => [name, type, lookUp(scene, name, type)]),
    cases,
  );
});

test("a response repeats the ID and the question, and is authoritative", () => {
  const response = exchange(dnsScene(), dnsQuery("N001.cluster.LAN"));
  assert.deepEqual(
    [response.id, response.flag_aa, response.flag_rd, response.flag_ra, response.questions?.[0]?.name],
    [4711, true, true, true, "N001.cluster.LAN"],
  );
  assert.deepEqual(response.additionals, []);
});

test("answers follow the inventory", () => {
  const scene = dnsScene();
  assert.match(lookUp(scene, reverse6("12"), "PTR"), /n002/);
  scene.directory.apply([dnsNode(1, "login", "10.0.1.21", ["fd77::21/64"])], [2]);
  assert.equal(lookUp(scene, "login.cluster.lan"), "NOERROR 10.0.1.21");
  assert.equal(lookUp(scene, reverse6("21"), "PTR"), "NOERROR login-lan0.cluster.lan");
  for (const name of ["n001.cluster.lan", "n002.cluster.lan", "11.1.0.10.in-addr.arpa", reverse6("12")])
    assert.match(lookUp(scene, name, "ANY"), /^NXDOMAIN/, name);
});

test("an additional address has the name of its node and interface, both ways", () => {
  const scene = dnsScene();
  const settings = { infiniband: { ib0: { addresses: ["172.16.0.13/16"] } } };
  scene.directory.apply([{ ...dnsNode(3, "gpu-3", "10.0.1.13"), settings }]);
  scene.leases.set(lease(200, "gpu-3-ib0"));
  assert.equal(lookUp(scene, "gpu-3-ib0.cluster.lan"), "NOERROR 172.16.0.13");
  assert.equal(lookUp(scene, "13.0.16.172.in-addr.arpa", "PTR"), "NOERROR gpu-3-ib0.cluster.lan");
  assert.equal(lookUp(scene, "gpu-3.cluster.lan"), "NOERROR 10.0.1.13");
  assert.match(lookUp(scene, "gpu-3-ib1.cluster.lan"), /^NXDOMAIN/);
});

function lease(last: number, hostname: string, change: Partial<Lease> = {}): Lease {
  const mac = `52:54:00:00:00:${last.toString(16)}` as Mac;
  const times = { startedAtMs: 0, expiresAtMs: 5000 };
  return {
    ip: `10.0.1.${last}` as Ipv4,
    mac,
    client: `mac:${mac}`,
    hostname,
    state: "bound",
    ...times,
    ...change,
  };
}

test("a pool lease has its client's name until it ends", () => {
  const scene = dnsScene();
  scene.leases.set(lease(200, "Switch1.example.org"));
  scene.leases.set(lease(201, "switch1", { expiresAtMs: 9000 }));
  scene.leases.set(lease(200, "Switch1.example.org", { expiresAtMs: 6000 }));
  assert.equal(lookUp(scene, "switch1.cluster.lan"), "NOERROR 10.0.1.200");
  assert.equal(lookUp(scene, "200.1.0.10.in-addr.arpa", "PTR"), "NOERROR switch1.cluster.lan");
  assert.match(lookUp(scene, "201.1.0.10.in-addr.arpa", "PTR"), /^NXDOMAIN/);
  scene.clock.nowMs = 6000;
  assert.equal(lookUp(scene, "switch1.cluster.lan"), "NOERROR 10.0.1.201");
  scene.leases.set(lease(201, "switch1", { expiresAtMs: 9000, state: "released" }));
  assert.match(lookUp(scene, "switch1.cluster.lan"), /^NXDOMAIN/);
});

test("a DHCP client cannot take the name of a node or the head, or a reserved name", () => {
  const scene = dnsScene();
  for (const [at, name] of ["n001", "pc1", "wpad", "localhost"].entries()) {
    scene.leases.set(lease(200 + at, name));
    assert.doesNotMatch(lookUp(scene, `${name}.cluster.lan`), /10\.0\.1\.2/);
    assert.match(lookUp(scene, `${200 + at}.1.0.10.in-addr.arpa`, "PTR"), /^NXDOMAIN/);
  }
});

test("EDNS sets the size limit, above which the client must use TCP", () => {
  const scene = dnsScene();
  const addresses = Array.from({ length: 20 }, (_, at) => `fd77::2:${at}/64`);
  scene.directory.apply([dnsNode(3, "n003", "10.0.1.13", addresses)]);
  const outline = ({ flag_tc, answers }: Response): unknown => [flag_tc, answers?.length];
  const plain = dnsQuery("n003.cluster.lan", "AAAA");
  assert.deepEqual(outline(exchange(scene, plain)), [true, 0]);
  assert.deepEqual(outline(exchange(scene, plain, "tcp")), [false, 20]);
  const large = exchange(scene, dnsQuery("n003.cluster.lan", "AAAA", withEdns(1232)));
  assert.deepEqual(outline(large), [false, 20]);
  assert.equal((large.additionals?.[0] as OptAnswer | undefined)?.udpPayloadSize, 1232);
});

test("unsupported requests get the error that the RFCs prescribe", () => {
  const scene = dnsScene();
  const rcodeOf = (more: dnsPacket.Packet): string =>
    exchange(scene, dnsQuery("n001.cluster.lan", "A", more)).rcode;
  const { additionals = [] } = withEdns(512);
  assert.equal(rcodeOf({ flags: 5 << 11 }), "NOTIMP");
  assert.equal(rcodeOf({ questions: [] }), "FORMERR");
  assert.equal(rcodeOf({ additionals: [...additionals, ...additionals] }), "FORMERR");
  assert.equal(rcodeOf({ questions: [{ name: "version.bind", type: "TXT", class: "CH" }] }), "REFUSED");
  const [opt] = exchange(scene, dnsQuery("n001.cluster.lan", "A", withEdns(512, 1)))
    .additionals as OptAnswer[];
  assert.deepEqual([opt?.extendedRcode, opt?.ednsVersion], [1, 0]);
});

test("only clients in served networks get other names", () => {
  const scene = dnsScene();
  const outsider = "192.0.2.7" as Ipv4;
  const refused = exchange(scene, dnsQuery("example.org"), "udp", outsider);
  assert.deepEqual([refused.rcode, refused.flag_ra], ["REFUSED", false]);
  assert.equal(exchange(scene, dnsQuery("n001.cluster.lan"), "udp", outsider).answers?.length, 1);
});

test("a forwarded query gets SERVFAIL without a response, and TC if the response is too large", async () => {
  const { deps } = dnsScene();
  const forward = async (): Promise<Response> => {
    const query = dnsQuery("example.org");
    const pending = respond(deps, query, servedClient, "udp");
    query.fill(0);
    return dnsPacket.decode((await pending) ?? query) as Response;
  };
  const failed = await forward();
  assert.deepEqual([failed.rcode, failed.id, failed.questions?.[0]?.name], ["SERVFAIL", 4711, "example.org"]);
  deps.forwarder.forward = async () => Buffer.alloc(513);
  assert.equal((await forward()).flag_tc, true);
});

test("a label with a dot or a non-ASCII byte matches no host, and is repeated exactly", () => {
  const scene = dnsScene();
  scene.directory.apply([dnsNode(3, "k1", "10.0.1.13")]);
  const dotted = Buffer.from(
    dnsQuery("n001xr2.racks.cluster.lan").toString("latin1").replace("x", "."),
    "latin1",
  );
  const binary = dnsQuery("abc.cluster.lan").fill(0xff, 13, 16);
  // The Kelvin sign is "k" in lower case.
  for (const query of [dotted, binary, dnsQuery("\u212A1.cluster.lan")]) {
    const bytes = respond(scene.deps, query, servedClient, "udp") as Buffer;
    assert.deepEqual(bytes.subarray(12, query.length), query.subarray(12));
    assert.equal((dnsPacket.decode(bytes) as Response).rcode, "NXDOMAIN");
  }
});

test("malformed packets and responses are dropped and counted", () => {
  const { deps } = dnsScene();
  const query = dnsQuery("n001.cluster.lan", "A", withEdns(1232));
  const header = query.subarray(0, 12).toString("hex").replace(/0001$/, "0000");
  const malformed = [
    ...Array.from(query.keys(), (length) => query.subarray(0, length)),
    Buffer.concat([query, Buffer.of(0)]),
    Buffer.from(query).fill(0xff, 4, 12),
    dnsQuery("n001.cluster.lan", "A", { type: "response" }),
    ...["c00c", "c004", "4061"].map((name) => Buffer.from(`${header}${name}00010001`, "hex")),
  ];
  for (const bytes of malformed)
    assert.equal(respond(deps, bytes, servedClient, "udp"), undefined, bytes.toString("hex"));
  assert.deepEqual(deps.counters.all(), {
    "received.udp": malformed.length,
    "dropped.malformed": malformed.length,
  });
});

test("resolv.conf yields its valid name servers", () => {
  const text =
    "# nameserver 192.0.2.9\nsearch a\nnameserver\t192.0.2.1 # x\r\nnameserver bad\nnameserver fd00::53\r\n";
  assert.deepEqual(parseNameservers(text), ["192.0.2.1", "fd00::53"]);
});

const siteRecords = {
  login: { cname: "n001.cluster.lan." },
  gone: { cname: "n009" },
  files: { addresses: ["10.0.1.5", "10.0.1.5", "fd77::5"] as Ipv4[] },
  "www.lab": { cname: "files" },
  nas: { addresses: ["192.0.2.5"] as Ipv4[] },
  n002: { addresses: ["10.0.1.6"] as Ipv4[] },
  pc1: { cname: "n001" },
  "_ldap._tcp": { srv: [{ target: "files", port: 389, priority: 0, weight: 0 }] },
};

test("the site's records are served, but take no name from a node or the head", () => {
  const scene = dnsScene(siteRecords);
  for (const [name, type, expected] of [
    ["login.cluster.lan", "A", "NOERROR n001.cluster.lan 10.0.1.11"],
    ["login.cluster.lan", "AAAA", "NOERROR n001.cluster.lan SOA:cluster.lan"],
    ["login.cluster.lan", "CNAME", "NOERROR n001.cluster.lan"],
    ["login.r2.racks.cluster.lan", "A", "NOERROR n001.r2.racks.cluster.lan 10.0.1.11"],
    ["login", "A", "NOERROR 10.0.1.11"],
    ["gone.cluster.lan", "A", "NXDOMAIN n009.cluster.lan SOA:cluster.lan"],
    ["www.lab.cluster.lan", "AAAA", "NOERROR files.cluster.lan fd77::5"],
    ["files.cluster.lan", "A", "NOERROR 10.0.1.5"],
    ["_LDAP._tcp.cluster.lan", "SRV", "NOERROR SRV"],
    ["_ldap._tcp.cluster.lan", "A", "NOERROR SOA:cluster.lan"],
    ["_tcp.cluster.lan", "SRV", "NOERROR SOA:cluster.lan"],
    ["_udp.cluster.lan", "SRV", "NXDOMAIN SOA:cluster.lan"],
    ["constructor.cluster.lan", "A", "NXDOMAIN SOA:cluster.lan"],
    ["n002.cluster.lan", "A", "NOERROR 10.0.1.12"],
    ["pc1.cluster.lan", "A", "NOERROR 10.0.1.1"],
    ["5.1.0.10.in-addr.arpa", "PTR", "NOERROR files.cluster.lan"],
    ["6.1.0.10.in-addr.arpa", "PTR", "NXDOMAIN SOA:1.0.10.in-addr.arpa"],
    ["5.2.0.192.in-addr.arpa", "PTR", "forwarded"],
  ] as const)
    assert.equal(lookUp(scene, name, type), expected, `${name} ${type}`);
});

test("each address of a record comes first for some queries", () => {
  const addresses = ["10.0.1.5", "10.0.1.6", "10.0.1.7"] as Ipv4[];
  const scene = dnsScene({ files: { addresses } });
  const firsts = [0, 1, 2].map(
    (id) => exchange(scene, dnsQuery("files.cluster.lan", "A", { id })).answers?.[0],
  );
  assert.partialDeepStrictEqual(
    firsts,
    addresses.map((data) => ({ data })),
  );
});

test("NODE-bmc has the address of a BMC, but not that of a PDU or the loopback", () => {
  const scene = dnsScene();
  const bmcs = [
    { address: "10.0.9.{ip4}" },
    { address: "https://[fd99::4]:8443" },
    { address: "{name}-bmc" },
    { address: "10.0.9.200", driver: "command", command: "pdu" },
    { address: "127.0.0.1" },
  ] as const;
  scene.directory.apply(
    bmcs.map((bmc, at) => ({ ...dnsNode(at + 3, `b${at}`, `10.0.1.2${at}`), settings: { bmc } })),
  );
  assert.deepEqual(
    bmcs.map((_, at) => lookUp(scene, `b${at}-bmc.cluster.lan`, "ANY")),
    ["NOERROR 10.0.9.20", "NOERROR fd99::4", ...Array.from({ length: 3 }, () => "NXDOMAIN SOA:cluster.lan")],
  );
  assert.equal(lookUp(scene, "20.9.0.10.in-addr.arpa", "PTR"), "NOERROR b0-bmc.cluster.lan");
});
