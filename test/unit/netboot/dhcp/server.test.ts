import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { decode } from "../../../../server/netboot/dhcp/decode.ts";
import { encode } from "../../../../server/netboot/dhcp/encode.ts";
import type { LeaseStore } from "../../../../server/netboot/dhcp/lease-writer.ts";
import { option } from "../../../../server/state/dhcp-options/option-table.ts";
import type { DhcpPacket } from "../../../../server/netboot/dhcp/packet.ts";
import { type DhcpServer, createDhcpServer } from "../../../../server/netboot/dhcp/server.ts";
import { type Clock, systemClock } from "../../../../server/base/lib/clock.ts";
import { ipv4FromNumber } from "../../../../server/base/lib/ipv4.ts";
import { type Log, silentLog } from "../../../../server/base/lib/log.ts";
import type { BootEvent } from "../../../../server/state/model/boot-event.ts";
import type { ClusterNode, Lease } from "../../../../server/state/model/node.ts";
import type { AddressProbe, ProbeReply } from "../../../../server/base/net/address-probe.ts";
import type { LinkSender } from "../../../../server/base/net/link-sender.ts";
import type { DatagramHandlers, DatagramPort } from "../../../../server/base/net/datagram-port.ts";
import {
  ask,
  directoryOf,
  goldenPacket,
  initReboot,
  ip,
  mac as macOf,
  nodeOf,
  read,
  renew,
  select,
  siteOf,
} from "../../../support/dhcp/dhcp-scene.ts";
import { settableClock } from "../../../support/general/settable-clock.ts";

const anna = { mac: "52:54:00:00:00:0a" };
const bert = { mac: "52:54:00:00:00:0b" };
const carl = { mac: "52:54:00:00:00:0c" };

type Sent = { packet: DhcpPacket; port: number; address: string };

/**
 * A fake UDP port that records the server's replies and lets a test deliver packets. Like the real port, it reuses one
 * buffer for all received packets.
 */
class Wire {
  readonly sent: Sent[] = [];
  closed = false;
  failure: string | undefined;
  waitingBytes = 0;
  readonly #buffer = Buffer.alloc(65_536);
  #handlers: DatagramHandlers = { onDatagram: () => undefined };

  open(handlers: DatagramHandlers): DatagramPort {
    this.#handlers = handlers;
    return {
      port: 67,
      send: (bytes, address, port) => {
        if (this.failure !== undefined) handlers.onSendError?.({ name: this.failure, address, port });
        else this.sent.push({ packet: decode(Buffer.from(bytes)), port, address: ipv4FromNumber(address) });
      },
      sendPinned: () => assert.fail("DHCP has no such replies"),
      flush: () => undefined,
      status: () => ({
        waitingBytes: this.waitingBytes,
        receiveBufferBytes: 1_000_000,
        sendBufferBytes: 1_000_000,
        overflowed: 0,
        truncated: 0,
        unsent: 0,
      }),
      close: () => (this.closed = true),
    };
  }

  receive(packet: DhcpPacket | Uint8Array): void {
    const bytes = packet instanceof Uint8Array ? packet : encode(packet).bytes;
    this.#buffer.set(bytes);
    this.#handlers.onDatagram(this.#buffer.subarray(0, bytes.length), 0x0a4d0009, 68);
    this.#buffer.fill(0xee); // simulates the next datagram overwriting the buffer
  }
}

/** A lease store in which each commit stays pending until the test calls `succeed` or `fail`. */
class SlowStore implements LeaseStore {
  readonly calls: (readonly Lease[])[] = [];
  readonly disk = new Map<string, Lease>();
  #pending: { leases: readonly Lease[]; resolve: () => void; reject: (error: Error) => void }[] = [];
  loaded: readonly Lease[] = [];

  loadLeases = async (): Promise<readonly Lease[]> => await Promise.resolve(this.loaded);

  saveLeases = async (leases: readonly Lease[]): Promise<void> => {
    this.calls.push(leases);
    await new Promise<void>((resolve, reject) => this.#pending.push({ leases, resolve, reject }));
  };

  async succeed(): Promise<void> {
    const first = this.#pending.shift();
    assert.ok(first, "no commit is under way");
    for (const lease of first.leases) this.disk.set(lease.ip, lease);
    first.resolve();
    await settled();
  }

  async fail(): Promise<void> {
    const first = this.#pending.shift();
    assert.ok(first, "no commit is under way");
    first.reject(new Error("ENOSPC: no space left on device"));
    await settled();
  }
}

/** Waits three event-loop iterations, so that the server finishes all work that needs no input from the test. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 3; turn += 1) await new Promise((resolve) => setImmediate(resolve));
}

type Bench = {
  /** The kinds of socket that the server has opened, in order. */
  opened: string[];
  server: DhcpServer;
  wire: Wire;
  store: SlowStore;
  events: BootEvent[];
  errors: string[];
  nodes: ClusterNode[];
  time: { nowMs: number };
};

async function bench(
  changes: {
    store?: LeaseStore;
    loaded?: readonly Lease[];
    dhcp?: number;
    probe?: AddressProbe;
    link?: FakeLink;
    linkFails?: string;
    warnings?: string[];
    isActive?: () => boolean;
    clock?: Clock;
  } = {},
): Promise<Bench> {
  const wire = new Wire();
  const store = new SlowStore();
  store.loaded = changes.loaded ?? [];
  const events: BootEvent[] = [];
  const errors: string[] = [];
  const opened: string[] = [];
  const nodes: ClusterNode[] = [];
  const time = { nowMs: 0 };
  const { urls, ...site } = siteOf();
  const log: Log = {
    ...silentLog,
    error: (_, message) => errors.push(message),
    warn: (_, message) => changes.warnings?.push(message),
  };
  const ports = { dhcp: changes.dhcp ?? 67, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049 };
  const server = createDhcpServer({
    config: {
      ...site,
      dhcp: {
        probe: changes.probe === undefined ? "off" : "auto",
        broadcast: changes.link === undefined ? "always" : "asked",
      },
      interface: "rack0",
      ports,
    },
    urls,
    directory: directoryOf(nodes),
    store: changes.store ?? store,
    isActive: changes.isActive,
    record: (event) => events.push(event),
    log,
    clock: changes.clock ?? { nowMs: () => time.nowMs },
    probeClock: { nowMs: () => time.nowMs },
    openProbe: (device) => {
      assert.equal(device, "rack0");
      return changes.probe ?? assert.fail("nobody is asked");
    },
    openLink: (device, from) => {
      opened.push("link");
      assert.deepEqual([device, from], ["rack0", { address: 0x0a4d0001, port: ports.dhcp }]);
      if (changes.linkFails !== undefined) throw new Error(changes.linkFails);
      return changes.link ?? assert.fail("there is to be no packet socket");
    },
    openPort: async (place, handlers) => {
      opened.push("port");
      assert.deepEqual(place, { device: "rack0", address: "0.0.0.0", port: ports.dhcp });
      return await Promise.resolve(wire.open(handlers));
    },
  });
  await server.start();
  return { opened, server, wire, store, events, errors, nodes, time };
}

function types(wire: Wire): (string | undefined)[] {
  return wire.sent.map(({ packet }) => read(packet, option.messageType));
}

test("an OFFER is broadcast immediately to the client port, and recorded as an event", async () => {
  const { wire, events, server } = await bench();
  wire.receive(ask("DISCOVER", anna));
  await settled();
  assert.deepEqual(types(wire), ["OFFER"]);
  assert.deepEqual([wire.sent[0]?.address, wire.sent[0]?.port], ["255.255.255.255", 68]);
  assert.deepEqual(
    events.map((event) => event.kind),
    ["offered"],
  );
  assert.deepEqual(server.counters(), { received: 1, "received.DISCOVER": 1, "sent.OFFER": 1 });
});

/** A fake packet socket that records unicast replies. Sending fails while `works` is false. */
class FakeLink implements LinkSender {
  readonly sent: (Parameters<LinkSender["send"]>[1] & { type: string | undefined })[] = [];
  works = true;
  closed = false;

  send(bytes: Uint8Array, to: Parameters<LinkSender["send"]>[1]): boolean {
    if (this.works) this.sent.push({ ...to, type: read(decode(Buffer.from(bytes)), option.messageType) });
    return this.works;
  }

  close(): void {
    this.closed = true;
  }
}

test("without the broadcast flag, OFFER and ACK are unicast to the client's MAC address", async () => {
  const link = new FakeLink();
  const { wire, store, server } = await bench({ link });
  wire.receive(ask("DISCOVER", anna));
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  await store.succeed();
  const to = { mac: macOf(anna.mac), address: 0x0a4d00c8, port: 68 };
  assert.deepEqual(link.sent, [
    { ...to, type: "OFFER" },
    { ...to, type: "ACK" },
  ]);
  assert.deepEqual(wire.sent, []);
  await server.stop();
  assert.equal(link.closed, true);
});

test("a reply is broadcast if the client sets the broadcast flag or the unicast fails", async () => {
  const link = new FakeLink();
  const { wire, server } = await bench({ link });
  wire.receive(ask("DISCOVER", { ...anna, flags: 0x8000 }));
  link.works = false;
  wire.receive(ask("DISCOVER", bert));
  await settled();
  assert.deepEqual(link.sent, []);
  assert.deepEqual(
    wire.sent.map(({ address, port }) => [address, port]),
    [
      ["255.255.255.255", 68],
      ["255.255.255.255", 68],
    ],
  );
  assert.equal(server.counters()["unicast-failed"], 1);
});

test("with dhcp.broadcast set to 'always', replies are broadcast and no packet socket is opened", async () => {
  const { wire, opened } = await bench();
  wire.receive(ask("DISCOVER", anna));
  await settled();
  assert.deepEqual(
    wire.sent.map(({ address }) => address),
    ["255.255.255.255"],
  );
  assert.deepEqual(opened, ["port"]);
});

test("without permission for packet sockets, replies are broadcast and one warning is logged", async () => {
  const link = new FakeLink();
  const warnings: string[] = [];
  const { wire } = await bench({ link, linkFails: "EPERM", warnings });
  wire.receive(ask("DISCOVER", anna));
  wire.receive(ask("DISCOVER", bert));
  await settled();
  assert.deepEqual(types(wire), ["OFFER", "OFFER"]);
  assert.deepEqual(warnings, [
    "DHCP: unicast replies are unavailable; replies to clients without an address are broadcast",
  ]);
});

test("an ACK is sent only after its lease is on disk", async () => {
  const { wire, store } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  assert.deepEqual(types(wire), []);
  assert.equal(store.calls.length, 1);
  await store.succeed();
  assert.deepEqual(types(wire), ["ACK"]);
  assert.equal(store.disk.get("10.77.0.200")?.mac, anna.mac);
});

test("concurrent leases are saved in a single commit", async () => {
  const { wire, store } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  wire.receive(select(bert, "10.77.0.201"));
  await settled();
  assert.deepEqual(
    store.calls.map((leases) => leases.length),
    [2],
  );
  // Leases that are granted during a commit share the next commit.
  wire.receive(select(carl, "10.77.0.202"));
  wire.receive(renew(anna, "10.77.0.200"));
  await settled();
  assert.equal(store.calls.length, 1, "the first is still under way");
  await store.succeed();
  assert.deepEqual(types(wire), ["ACK", "ACK"]);
  assert.deepEqual(
    store.calls.map((leases) => leases.length),
    [2, 2],
  );
  await store.succeed();
  assert.deepEqual(types(wire), ["ACK", "ACK", "ACK", "ACK"]);
});

test("an address counts as taken before its lease reaches the disk", async () => {
  const { wire, store } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  wire.receive(select(bert, "10.77.0.200"));
  await settled();
  await store.succeed();
  assert.deepEqual(
    wire.sent.map(({ packet }) => [read(packet, option.messageType), packet.chaddr[5]]),
    [
      ["NAK", 0x0b],
      ["ACK", 0x0a],
    ],
  );
});

test("a full disk prevents the ACK and leaves the address free", async () => {
  const { wire, store, server, errors } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  await store.fail();
  assert.deepEqual(types(wire), []);
  assert.deepEqual(errors, ["cannot save DHCP leases; the requests were not acknowledged"]);
  assert.equal(server.counters()["dropped.not-saved"], 1);
  assert.deepEqual(server.leases(), []);
  wire.receive(select(bert, "10.77.0.200"));
  await settled();
  await store.succeed();
  assert.deepEqual(types(wire), ["ACK"]);
  assert.equal(server.leases()[0]?.mac, bert.mac);
});

test("a lease is rolled back to the stored version if its renewal cannot be saved", async () => {
  const { wire, store, server, time } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  await store.succeed();
  time.nowMs = 1000;
  wire.receive(renew(anna, "10.77.0.200"));
  await settled();
  time.nowMs = 2000;
  wire.receive(renew(anna, "10.77.0.200"));
  await settled();
  await store.fail();
  assert.equal(server.leases()[0]?.expiresAtMs, 3_602_000, "the newer renewal waits for its own commit");
  await store.fail();
  assert.deepEqual(server.leases(), [...store.disk.values()]);
  assert.deepEqual(types(wire), ["ACK"]);
});

test("a failed commit does not roll back a newer lease of the same address", async () => {
  const { wire, store, server, time } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  time.nowMs = 1000;
  wire.receive(renew(anna, "10.77.0.200"));
  await settled();
  await store.fail();
  await store.succeed();
  assert.deepEqual(server.leases(), [...store.disk.values()]);
  assert.deepEqual(types(wire), ["ACK"]);
});

test("a synchronous exception from the store counts as a failed commit", async () => {
  const store: LeaseStore = {
    loadLeases: async () => await Promise.resolve([]),
    saveLeases: () => {
      throw new Error("database is locked");
    },
  };
  const { wire, server } = await bench({ store });
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  assert.equal(server.counters()["dropped.not-saved"], 1);
  assert.deepEqual(server.leases(), []);
});

test("the lease of a node's reserved address is saved after a REQUEST and after a RELEASE", async () => {
  const { wire, store, nodes } = await bench();
  nodes.push(nodeOf("n001", "10.77.0.11", [anna.mac]));
  wire.receive(select(anna, "10.77.0.11"));
  await settled();
  await store.succeed();
  assert.equal(store.disk.get("10.77.0.11")?.hostname, "n001");
  wire.receive(ask("RELEASE", { ...anna, ciaddr: ip("10.77.0.11") }));
  await settled();
  await store.succeed();
  assert.equal(store.disk.get("10.77.0.11")?.state, "released");
  assert.deepEqual(types(wire), ["ACK"]);
});

test("an address with a stored lease is offered only to the lease holder after a restart", async () => {
  const lease: Lease = {
    ip: ip("10.77.0.200"),
    client: "mac:x",
    mac: nodeOf("x", "10.0.0.1", [bert.mac]).macs[0] ?? ("" as Lease["mac"]),
    state: "bound",
    startedAtMs: 0,
    expiresAtMs: 10_000,
  };
  const { wire } = await bench({ loaded: [lease] });
  wire.receive(ask("DISCOVER", anna));
  wire.receive(ask("DISCOVER", bert));
  await settled();
  assert.deepEqual(
    wire.sent.map(({ packet }) => packet.yiaddr),
    ["10.77.0.201", "10.77.0.200"],
  );
});

test("malformed packets do not stop the server, and dropped packets are counted by reason", async () => {
  const { wire, server } = await bench();
  const golden = goldenPacket("networkd-discover");
  wire.receive(new Uint8Array());
  wire.receive(golden.subarray(0, 250));
  wire.receive(Uint8Array.from(golden).with(236, 1));
  wire.receive(ask("DISCOVER", { ...anna, options: [[61, new Uint8Array()]] }));
  wire.receive(Uint8Array.from(golden).with(2, 200));
  wire.receive({ ...ask("DISCOVER", anna), op: 2 });
  wire.receive({ ...ask("DISCOVER", anna), htype: 32, hlen: 0 });
  wire.receive(new Uint8Array(65_507).fill(255));
  wire.receive(golden);
  await settled();
  assert.deepEqual(server.counters(), {
    received: 9,
    "dropped.malformed.truncated": 1,
    "received.BOOTP": 1,
    "dropped.unknown-machine": 1,
    "dropped.malformed.bad-value": 2,
    "dropped.not-a-request": 1,
    "dropped.not-ethernet": 1,
    "received.DISCOVER": 3,
    "sent.OFFER": 3,
  });
});

test("when the disk cannot keep up, requests beyond the backlog limit are dropped", async () => {
  const { wire, server, nodes } = await bench();
  nodes.push(nodeOf("n001", "10.77.0.11", [anna.mac]));
  wire.receive(select(anna, "10.77.0.11"));
  await settled();
  for (let count = 0; count < 5000; count += 1) wire.receive(select(anna, "10.77.0.11"));
  await settled();
  assert.equal(server.counters()["dropped.overloaded"], 5000 - 4096);
  wire.receive(ask("DISCOVER", bert));
  assert.deepEqual(types(wire), []);
});

test("the server drops DISCOVERs but answers REQUESTs when its receive buffer is over half full", async () => {
  const { wire, store, server } = await bench();
  wire.receive(ask("DISCOVER", anna));
  wire.waitingBytes = 600_000;
  for (let count = 0; count < 100; count += 1) wire.receive(ask("DISCOVER", bert));
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  await store.succeed();
  assert.deepEqual(types(wire).slice(-1), ["ACK"]);
  const dropped = server.counters()["dropped.busy"] ?? 0;
  assert.ok(dropped > 60, `${dropped} of 100 DISCOVERs dropped`);
  wire.waitingBytes = 0;
  for (let count = 0; count < 100; count += 1) wire.receive(ask("DISCOVER", carl));
  assert.deepEqual(types(wire).slice(-1), ["OFFER"]);
  assert.ok(
    (server.counters()["dropped.busy"] ?? 0) < dropped + 40,
    "and is over when the buffer is empty again",
  );
});

test("a reply that cannot be sent is counted as send-failed", async () => {
  const { wire, server } = await bench();
  wire.failure = "ENETUNREACH";
  wire.receive(ask("DISCOVER", anna));
  await settled();
  assert.equal(server.counters()["send-failed"], 1);
});

test("stop() closes the UDP port and waits for the running commit", async () => {
  const { wire, store, server } = await bench();
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  const done: string[] = [];
  const stopping = (async () => {
    await server.stop();
    done.push("stopped");
  })();
  await settled();
  assert.deepEqual([wire.closed, done], [true, []]);
  await store.succeed();
  await stopping;
  assert.deepEqual(done, ["stopped"]);
  assert.deepEqual(types(wire), [], "its ACK has no socket to go by: the client asks again");
});

test("with a non-standard server port, the client port is that port plus one", async () => {
  const { wire } = await bench({ dhcp: 6767 });
  wire.receive(ask("DISCOVER", anna));
  wire.receive(ask("DISCOVER", { ...bert, giaddr: ip("10.77.0.9") }));
  await settled();
  assert.deepEqual(
    wire.sent.map(({ port, address }) => [port, address]),
    [
      [6768, "255.255.255.255"],
      [6767, "10.77.0.9"],
    ],
  );
});

/** A fake address probe for a network in which the given addresses are in use by other hosts. */
class Neighbours implements AddressProbe {
  readonly asked: string[] = [];
  readonly #users: ReadonlyMap<string, string | undefined>;
  #pending: ProbeReply[] = [];

  constructor(users: Readonly<Record<string, string | undefined>>) {
    this.#users = new Map(Object.entries(users));
  }

  ask(address: number, by: "arp" | "echo"): void {
    const text = ipv4FromNumber(address);
    this.asked.push(`${text} by ${by}`);
    if (!this.#users.has(text)) return;
    const user = this.#users.get(text);
    this.#pending.push({ address, ...(user === undefined ? {} : { mac: macOf(user) }) });
  }

  answers(): ProbeReply[] {
    const answers = this.#pending;
    this.#pending = [];
    return answers;
  }

  close(): void {
    this.#pending = [];
  }
}

/** Advances the time until pending probes have timed out. */
async function later(t: TestContext, time: { nowMs: number }): Promise<void> {
  time.nowMs += 200;
  t.mock.timers.tick(200);
  await settled();
}

test("a free pool address is offered after a single probe", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const probe = new Neighbours({});
  const { wire, time, store } = await bench({ probe });
  wire.receive(ask("DISCOVER", anna));
  wire.receive(ask("DISCOVER", anna));
  assert.deepEqual(types(wire), [], "not before it is known");
  await later(t, time);
  assert.deepEqual(types(wire), ["OFFER"]);
  wire.receive(ask("DISCOVER", anna));
  wire.receive(select(anna, "10.77.0.200"));
  await settled();
  await store.succeed();
  wire.receive(ask("DISCOVER", anna));
  assert.deepEqual(types(wire), ["OFFER", "OFFER", "ACK", "OFFER"]);
  assert.deepEqual(probe.asked, ["10.77.0.200 by arp"]);
});

test("a pool address is quarantined and reported if another host answers the probe", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const probe = new Neighbours({ "10.77.0.200": "52:54:00:00:00:99" });
  const { wire, time, store, events, server } = await bench({ probe });
  wire.receive(ask("DISCOVER", anna));
  await later(t, time);
  await store.succeed();
  assert.deepEqual(types(wire), []);
  assert.deepEqual(
    events.map((event) => (event.kind === "refused" ? event.message : event.kind)),
    [
      "pool address 10.77.0.200 is in use by a machine that has no lease for it: 52:54:00:00:00:99 answered the ARP probe",
    ],
  );
  assert.equal(store.disk.get("10.77.0.200")?.state, "declined");
  wire.receive(ask("DISCOVER", anna));
  await later(t, time);
  assert.deepEqual(
    wire.sent.map(({ packet }) => packet.yiaddr),
    ["10.77.0.201"],
  );
  assert.equal(server.counters()["probe.taken"], 1);
});

test("a host can renew a quarantined address if that host answered the probe", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const { wire, time, store } = await bench({ probe: new Neighbours({ "10.77.0.200": bert.mac }) });
  wire.receive(ask("DISCOVER", anna));
  await later(t, time);
  await store.succeed();
  wire.receive(initReboot(carl, "10.77.0.200"));
  assert.deepEqual(types(wire), ["NAK"], "nobody else gets it");
  wire.receive(renew(bert, "10.77.0.200"));
  await settled();
  await store.succeed();
  assert.deepEqual(types(wire), ["NAK", "ACK"]);
  assert.equal(store.disk.get("10.77.0.200")?.mac, bert.mac);
});

test("the server probes by ICMP behind a relay and by ARP on the local segment", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const probe = new Neighbours({ "10.77.0.201": bert.mac });
  const { wire, time } = await bench({ probe });
  wire.receive(ask("DISCOVER", { ...anna, giaddr: ip("10.77.0.9") }));
  // bert answers the probe for its own offer. That is not a conflict.
  wire.receive(ask("DISCOVER", bert));
  await later(t, time);
  assert.deepEqual(probe.asked, ["10.77.0.200 by echo", "10.77.0.201 by arp"]);
  assert.deepEqual(
    wire.sent.map(({ packet }) => packet.yiaddr),
    ["10.77.0.201", "10.77.0.200"],
  );
});

test("nodes and lease holders get an offer without a probe", async () => {
  const probe = new Neighbours({});
  const { wire, store, nodes } = await bench({ probe });
  nodes.push(nodeOf("n001", "10.77.0.11", [anna.mac]));
  wire.receive(ask("DISCOVER", anna));
  wire.receive(select(bert, "10.77.0.200"));
  await settled();
  await store.succeed();
  wire.receive(renew(bert, "10.77.0.200"));
  await settled();
  await store.succeed();
  wire.receive(ask("DISCOVER", bert));
  assert.deepEqual(types(wire), ["OFFER", "ACK", "ACK", "OFFER"]);
  assert.deepEqual(probe.asked, []);
});

test("a BMC is offered its reserved address only if no other device has it", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const probe = new Neighbours({ "10.77.0.101": "52:54:00:00:00:99", "10.77.0.102": bert.mac });
  const { wire, time, nodes, server } = await bench({ probe });
  for (const [index, bmc] of [anna, bert, carl].entries()) {
    const settings = { bmc: { mac: bmc.mac, address: `10.77.0.10${index + 1}` } };
    nodes.push({ ...nodeOf(`n00${index + 1}`, `10.77.0.1${index + 1}`, []), settings });
    wire.receive(ask("DISCOVER", bmc));
  }
  await later(t, time);
  assert.deepEqual(
    wire.sent.map(({ packet }) => packet.yiaddr),
    ["10.77.0.102", "10.77.0.103"],
  );
  assert.equal(server.counters()["dropped.address-in-use"], 1);
});

test("a busy server offers addresses without probing them", async () => {
  const probe = new Neighbours({});
  const { wire, server } = await bench({ probe });
  for (let count = 0; count < 300; count += 1) wire.receive(ask("DISCOVER", anna));
  wire.receive(ask("DISCOVER", bert));
  assert.deepEqual(types(wire).slice(-1), ["OFFER"]);
  assert.equal(wire.sent.at(-1)?.packet.yiaddr, "10.77.0.201");
  assert.equal(server.counters()["probe.skipped"], 1);
  await server.stop();
});

test("a head sends no OFFER or pending ACK after it becomes inactive", async () => {
  let isActive = true;
  const { wire, store, server } = await bench({ isActive: () => isActive });
  wire.receive(select(bert, "10.77.0.200"));
  await settled();
  isActive = false;
  await store.succeed();
  wire.receive(ask("DISCOVER", anna));
  assert.deepEqual(types(wire), []);
  assert.equal(server.counters()["dropped.not-active"], 2);
});

const yearMs = 365 * 86_400_000;
const leaseMs = (siteOf().networks[0]?.leaseSeconds ?? 0) * 1000;

/** Returns a server that uses the system clock, and whose pool addresses have all just been leased. */
async function fullPool() {
  const scene = await bench({ clock: systemClock });
  const { wire, store } = scene;
  for (let number = 1; ; number += 1) {
    const client = { mac: `52:54:00:00:01:${number.toString(16).padStart(2, "0")}` };
    const offered = offerFor(wire, client);
    if (offered === undefined) return scene;
    wire.receive(select(client, offered));
    await settled();
    await store.succeed();
  }
}

function offerFor(wire: Wire, client: { mac: string }): string | undefined {
  wire.sent.length = 0;
  wire.receive(ask("DISCOVER", client));
  return wire.sent[0]?.packet.yiaddr;
}

for (const byMs of [-yearMs, yearMs]) {
  test(`leases keep their remaining time when the system clock jumps by ${byMs} ms`, async (t) => {
    const setClock = settableClock(t);
    const { server, wire, store } = await fullPool();
    t.mock.timers.tick(1000);
    await setClock(byMs, [server]);
    await settled();
    await store.succeed();
    const left = [...store.disk.values()].map(({ expiresAtMs }) => expiresAtMs - Date.now());
    assert.deepEqual(new Set(left), new Set([leaseMs - 1000]));
    t.mock.timers.tick(leaseMs - 1001);
    assert.equal(offerFor(wire, anna), undefined);
    t.mock.timers.tick(1);
    assert.ok(offerFor(wire, anna));
  });
}

test("a restart limits stored leases to one lease time if the clock has moved back", async (t) => {
  settableClock(t);
  const before = await fullPool();
  const { wire, time, store } = await bench({ loaded: [...before.store.disk.values()] });
  await settled();
  await store.succeed();
  assert.deepEqual(
    new Set([...store.disk.values()].map(({ expiresAtMs }) => expiresAtMs)),
    new Set([leaseMs]),
  );
  assert.equal(offerFor(wire, anna), undefined);
  time.nowMs = leaseMs;
  assert.ok(offerFor(wire, anna));
});

test("a stored lease keeps its expiry time after a restart with a lower leaseSeconds", async (t) => {
  settableClock(t);
  const before = await fullPool();
  const loaded = [...before.store.disk.values()].map((lease) => ({
    ...lease,
    expiresAtMs: lease.expiresAtMs + leaseMs,
  }));
  const { server } = await bench({ loaded, clock: systemClock });
  assert.deepEqual(server.leases(), loaded);
});
