import assert from "node:assert/strict";
import { test } from "node:test";
import { decode } from "../../../../server/netboot/dhcp/decode.ts";
import { encode } from "../../../../server/netboot/dhcp/encode.ts";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";
import type { DhcpPacket } from "../../../../server/netboot/dhcp/packet.ts";
import {
  type ProxySocket,
  type Sender,
  createProxyServer,
} from "../../../../server/netboot/dhcp/proxy-server.ts";
import { type Log, silentLog } from "../../../../server/base/lib/log.ts";
import type { BootEvent } from "../../../../server/state/model/boot-event.ts";
import type { ClusterNode } from "../../../../server/state/model/node.ts";
import { ask, directoryOf, goldenPacket, ip, nodeOf, siteOf } from "../../../support/dhcp/dhcp-scene.ts";

type Receive = (bytes: Uint8Array, from: Sender) => void;
type Sent = { packet: DhcpPacket; port: number; address: string };

/** A fake UDP socket that records what the server sends. */
class Wire implements ProxySocket {
  readonly sent: Sent[] = [];
  closed = false;
  failure: Error | null = null;
  #receive: Receive = () => undefined;

  on(event: "message" | "error", listener: (...args: never[]) => void): unknown {
    if (event === "message") this.#receive = listener as unknown as Receive;
    return this;
  }

  send(bytes: Uint8Array, port: number, address: string, done: (error: Error | null) => void): void {
    if (this.failure === null) this.sent.push({ packet: decode(bytes), port, address });
    done(this.failure);
  }

  close(): void {
    this.closed = true;
  }

  receive(packet: DhcpPacket | Uint8Array, from: Sender = { address: "10.77.0.83", port: 68 }): void {
    this.#receive(packet instanceof Uint8Array ? packet : encode(packet).bytes, from);
  }
}

type Options = { mode: "server" | "proxy"; dhcp?: number; failing?: number; nodes?: ClusterNode[] };

function makeServer({ mode, dhcp = 67, failing, nodes = [] }: Options) {
  const wires = new Map<number, Wire>();
  const events: BootEvent[] = [];
  const errors: string[] = [];
  const { urls, ...site } = siteOf();
  const log: Log = { ...silentLog, error: (_fields, message) => errors.push(message) };
  const server = createProxyServer({
    config: {
      ...site,
      mode,
      interface: "rack0",
      ports: { dhcp, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049 },
    },
    urls,
    directory: directoryOf(nodes),
    record: (event) => events.push(event),
    log,
    clock: { nowMs: () => 7 },
    openSocket: ({ device, address, port }) => {
      assert.deepEqual([device, address], ["rack0", "0.0.0.0"]);
      if (port === failing) return Promise.reject(new Error("taken"));
      const wire = new Wire();
      wires.set(port, wire);
      return Promise.resolve(wire);
    },
  });
  return { server, wires, events, errors };
}

const pxe = [
  optionOf(option.vendorClass, "PXEClient:Arch:00007:UNDI:003016"),
  optionOf(option.architectures, [7]),
];

test("in server mode, the proxyDHCP server listens only on UDP port 4011", async () => {
  const { server, wires } = makeServer({ mode: "server" });
  await server.start();
  assert.deepEqual([...wires.keys()], [4011]);
  // EDK2 sends this request from UDP port 4011, and expects the reply on that port.
  const request = ask("REQUEST", { mac: "52:54:00:00:00:0a", ciaddr: ip("10.77.0.83"), options: pxe });
  wires.get(4011)?.receive(request, { address: "10.77.0.83", port: 4011 });
  const [reply] = wires.get(4011)?.sent ?? [];
  assert.deepEqual([reply?.address, reply?.port], ["10.77.0.83", 4011]);
  assert.equal(reply?.packet.file, "boot/52-54-00-00-00-0a/loader/snponly.efi");
  assert.deepEqual(server.counters(), { received: 1, "received.REQUEST": 1, "sent.ACK": 1 });
  await server.stop();
  assert.equal(wires.get(4011)?.closed, true);
});

test("in proxy mode, a DISCOVER on UDP port 67 gets a broadcast offer without an address", async () => {
  const { server, wires, events } = makeServer({ mode: "proxy" });
  await server.start();
  assert.deepEqual(
    [...wires.keys()].sort((left, right) => left - right),
    [67, 4011],
  );
  wires.get(67)?.receive(goldenPacket("edk2-x64-pxe-discover"));
  const [reply] = wires.get(67)?.sent ?? [];
  assert.deepEqual([reply?.address, reply?.port], ["255.255.255.255", 68]);
  assert.equal(reply?.packet.yiaddr, "0.0.0.0");
  assert.deepEqual(
    events.map(({ kind, atMs }) => [kind, atMs]),
    [["offered", 7]],
  );
  await server.stop();
});

test("with a non-standard DHCP port, replies go to that port plus one", async () => {
  const { server, wires } = makeServer({ mode: "proxy", dhcp: 1067 });
  await server.start();
  wires.get(1067)?.receive(goldenPacket("edk2-x64-pxe-discover"));
  assert.equal(wires.get(1067)?.sent[0]?.port, 1068);
});

test("the proxyDHCP server keeps answering after malformed packets and failed sends", async () => {
  const { server, wires, errors } = makeServer({ mode: "proxy" });
  await server.start();
  const wire = wires.get(67);
  assert.ok(wire);
  const discover = goldenPacket("edk2-x64-pxe-discover");
  wire.receive(discover.subarray(0, 200));
  wire.receive(goldenPacket("networkd-discover"));
  wire.receive(goldenPacket("dnsmasq-offer"));
  wire.failure = new Error("no route");
  wire.receive(discover);
  wire.failure = null;
  wire.receive(discover);
  assert.deepEqual(server.counters(), {
    received: 5,
    "dropped.malformed.truncated": 1,
    "received.DISCOVER": 3,
    "dropped.not-booting": 1,
    "dropped.not-a-request": 1,
    "send-failed": 1,
    "sent.OFFER": 1,
  });
  assert.deepEqual(errors, []);
});

test("stop() closes the open UDP port after start() fails on the other port", async () => {
  const { server, wires } = makeServer({ mode: "proxy", failing: 67 });
  await assert.rejects(server.start(), /taken/);
  await server.stop();
  assert.equal(wires.get(4011)?.closed, true);
});

test("proxyDHCP stops answering when two machines use one node's MAC address", async () => {
  const mac = "52:54:00:00:00:0a";
  const { server, wires, events } = makeServer({
    mode: "proxy",
    nodes: [nodeOf("n001", "10.77.0.11", [mac])],
  });
  await server.start();
  const machine = (board: number) => ({
    mac,
    options: [
      ...pxe,
      optionOf(
        option.machineUuid,
        Uint8Array.from({ length: 17 }, (_, at) => at * board),
      ),
    ],
  });
  for (const board of [1, 2, 1]) wires.get(67)?.receive(ask("DISCOVER", machine(board)));
  wires.get(4011)?.receive(ask("REQUEST", machine(1)));
  assert.deepEqual([wires.get(67)?.sent.length, wires.get(4011)?.sent.length], [1, 0]);
  assert.match(events.find((event) => event.kind === "refused")?.message ?? "", /two machines use the MAC/);
});

test("a request from an unknown subnet gets no reply on either UDP port", async () => {
  const { server, wires } = makeServer({ mode: "proxy" });
  await server.start();
  const [own, elsewhere] = [{ mac: "52:54:00:00:00:0a", options: pxe }, ip("10.99.0.9")];
  for (const where of [
    { giaddr: elsewhere },
    { options: [...pxe, optionOf(option.subnetSelection, elsewhere)] },
  ]) {
    wires.get(67)?.receive(ask("DISCOVER", { ...own, ...where }));
    wires.get(4011)?.receive(ask("REQUEST", { ...own, ...where }));
  }
  wires.get(4011)?.receive(ask("REQUEST", { ...own, ciaddr: elsewhere }));
  assert.deepEqual([wires.get(67)?.sent, wires.get(4011)?.sent], [[], []]);
  assert.equal(server.counters()["dropped.foreign-network"], 3);
});
