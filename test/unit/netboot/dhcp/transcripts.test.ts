import assert from "node:assert/strict";
import { test } from "node:test";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";
import {
  type Ask,
  Scene,
  ask,
  brief,
  initReboot,
  ip,
  mac,
  nodeOf,
  ownNetwork,
  read,
  renew,
  select,
} from "../../../support/dhcp/dhcp-scene.ts";

const anna: Ask = { mac: "52:54:00:00:00:0a" };
const bert: Ask = { mac: "52:54:00:00:00:0b" };
const carl: Ask = { mac: "52:54:00:00:00:0c" };
const dora: Ask = { mac: "52:54:00:00:00:0d" };

function sceneWithNode(): Scene {
  const scene = new Scene();
  scene.nodes.push(nodeOf("n001", "10.77.0.11", [anna.mac, bert.mac]));
  return scene;
}

function messages(outcome: { events: readonly { kind: string }[] }): string[] {
  return outcome.events.map((event) => event.kind);
}

test("an unknown machine gets a lease through DISCOVER, OFFER, REQUEST and ACK", () => {
  const scene = new Scene();
  const offer = scene.at(0).send(ask("DISCOVER", anna));
  assert.equal(brief(offer), "OFFER 10.77.0.200");
  assert.equal(scene.view.leases.get(ip("10.77.0.200")), undefined, "an offer is no lease");
  const ack = scene
    .at(1)
    .send(select({ ...anna, options: [optionOf(option.hostname, "pc7")] }, "10.77.0.200"));
  assert.equal(brief(ack), "ACK 10.77.0.200");
  assert.deepEqual(
    [...scene.view.leases],
    [
      {
        ip: "10.77.0.200",
        client: "mac:52:54:00:00:00:0a",
        mac: anna.mac,
        hostname: "pc7",
        state: "bound",
        startedAtMs: 1000,
        expiresAtMs: 3_601_000,
      },
    ],
  );
});

test("OFFER and ACK contain the subnet's options, the lease times and the server identifier", () => {
  const scene = sceneWithNode();
  for (const packet of [ask("DISCOVER", anna), select(anna, "10.77.0.11")]) {
    const { wire } = scene.send(packet);
    assert.ok(wire);
    assert.equal(wire.op, 2);
    assert.equal(wire.xid, 0x12345678);
    assert.equal(wire.siaddr, "0.0.0.0", "a running system is given nothing to boot");
    assert.equal(read(wire, option.serverId), "10.77.0.1");
    assert.equal(read(wire, option.subnetMask), "255.255.255.0");
    assert.equal(read(wire, option.broadcast), "10.77.0.255");
    assert.deepEqual(read(wire, option.routers), ["10.77.0.254"]);
    assert.deepEqual(read(wire, option.dns), ["10.77.0.1"]);
    assert.equal(read(wire, option.domain), "rack.test");
    assert.equal(read(wire, option.hostname), "n001");
    assert.equal(read(wire, option.leaseSeconds), 3600);
    assert.equal(read(wire, option.renewSeconds), 1800);
    assert.equal(read(wire, option.rebindSeconds), 3150);
  }
});

test("the router option is omitted if no router is configured", () => {
  const scene = new Scene();
  const { router: _, ...network } = ownNetwork;
  Object.assign(scene.view.site, { networks: [network] });
  assert.equal(read(scene.send(ask("DISCOVER", anna)).wire, option.routers), undefined);
});

test("a node gets its reserved address through any of its NICs, with any client identifier", () => {
  const scene = sceneWithNode();
  const stages: Ask[] = [
    anna,
    { ...anna, clientId: "01525400000 00a".replace(" ", "") },
    { ...anna, clientId: "ff0102030405" },
    bert,
  ];
  for (const [at, stage] of stages.entries()) assert.equal(scene.at(at).join(stage), "10.77.0.11");
  assert.equal([...scene.view.leases].length, 1, "one address, one lease");
  assert.equal(scene.view.leases.get(ip("10.77.0.11"))?.mac, bert.mac);
  assert.equal(scene.view.leases.get(ip("10.77.0.11"))?.hostname, "n001");
});

test("the firmware, iPXE and operating system of an unknown machine all get the same pool address", () => {
  const scene = new Scene();
  const stages: Ask[] = [
    anna,
    { ...anna, clientId: "0152540000000a" },
    { ...anna, clientId: "ff0102030405" },
  ];
  for (const [at, stage] of stages.entries()) assert.equal(scene.at(at).join(stage), "10.77.0.200");
});

test("cloned machines with the same client identifier get different addresses", () => {
  const scene = new Scene();
  const clone = "ff00112233";
  assert.equal(scene.join({ ...anna, clientId: clone }), "10.77.0.200");
  assert.equal(scene.join({ ...bert, clientId: clone }), "10.77.0.201");
  assert.equal(brief(scene.send(renew({ ...anna, clientId: clone }, "10.77.0.200"))), "ACK 10.77.0.200");
});

test("an offered address is not offered to another client until the offer expires", () => {
  const scene = new Scene();
  assert.equal(brief(scene.at(0).send(ask("DISCOVER", anna))), "OFFER 10.77.0.200");
  assert.equal(brief(scene.at(0).send(ask("DISCOVER", bert))), "OFFER 10.77.0.201");
  assert.equal(brief(scene.at(1).send(ask("DISCOVER", anna))), "OFFER 10.77.0.200", "the same again");
  assert.equal(brief(scene.at(2).send(ask("DISCOVER", carl))), "OFFER 10.77.0.202");
  assert.equal(brief(scene.at(3).send(ask("DISCOVER", dora))), "ignore pool-exhausted");
  assert.equal(brief(scene.at(11).send(ask("DISCOVER", dora))), "OFFER 10.77.0.201", "free for longest");
});

test("a REQUEST for an expired offer gets an ACK if the address is still free", () => {
  const scene = new Scene();
  scene.at(0).send(ask("DISCOVER", anna));
  assert.equal(brief(scene.at(30).send(select(anna, "10.77.0.200"))), "ACK 10.77.0.200");
});

test("a client is offered its requested address if that address is free and in the pool", () => {
  const scene = new Scene();
  const wants = (address: string): Ask => ({ ...anna, options: [optionOf(option.requestedIp, ip(address))] });
  assert.equal(brief(scene.send(ask("DISCOVER", wants("10.77.0.202")))), "OFFER 10.77.0.202");
  const fresh = new Scene();
  fresh.join(bert);
  assert.equal(brief(fresh.send(ask("DISCOVER", wants("10.77.0.200")))), "OFFER 10.77.0.201", "taken");
  assert.equal(
    brief(
      fresh.send(ask("DISCOVER", { ...carl, options: [optionOf(option.requestedIp, ip("10.77.0.50"))] })),
    ),
    "OFFER 10.77.0.202",
    "not of the pool",
  );
});

test("a returning client gets its previous address, even after its lease has expired", () => {
  const scene = new Scene();
  scene.at(0).join(bert);
  scene.at(0).join(anna);
  assert.equal(scene.at(100_000).join(anna), "10.77.0.201");
});

test("an exhausted pool offers no address until a lease expires", () => {
  const scene = new Scene();
  for (const client of [anna, bert, carl]) scene.at(0).join(client);
  const refused = scene.at(60).send(ask("DISCOVER", dora));
  assert.equal(brief(refused), "ignore pool-exhausted");
  assert.deepEqual(messages(refused), ["refused"]);
  assert.equal(brief(scene.at(3599).send(ask("DISCOVER", dora))), "ignore pool-exhausted");
  assert.equal(scene.at(3600).join(dora), "10.77.0.200");
  assert.equal(brief(scene.at(3601).send(renew(anna, "10.77.0.200"))), "NAK", "it came too late");
});

test("a renewal gets a unicast ACK and extends the lease from the current time", () => {
  const scene = new Scene();
  scene.at(0).join(anna);
  const ack = scene.at(1800).send(renew(anna, "10.77.0.200"));
  assert.equal(brief(ack), "ACK 10.77.0.200");
  assert.ok(ack.kind === "reply");
  assert.deepEqual(ack.to, { address: "10.77.0.200", port: "client" });
  assert.equal(ack.wire?.ciaddr, "10.77.0.200");
  const lease = scene.view.leases.get(ip("10.77.0.200"));
  assert.deepEqual([lease?.startedAtMs, lease?.expiresAtMs], [0, 5_400_000]);
});

test("the renewal of a pool address without a stored lease is accepted if the address is free", () => {
  const scene = new Scene();
  assert.equal(brief(scene.send(renew(anna, "10.77.0.202"))), "ACK 10.77.0.202");
  assert.equal(brief(scene.send(renew(bert, "10.77.0.202"))), "NAK");
  assert.equal(brief(scene.send(renew(bert, "10.77.0.50"))), "NAK", "not of the pool");
});

test("a client in INIT-REBOOT gets an ACK only for its own address", () => {
  const scene = new Scene();
  scene.at(0).join(anna);
  assert.equal(brief(scene.at(10).send(initReboot(anna, "10.77.0.200"))), "ACK 10.77.0.200");
  assert.equal(brief(scene.at(10).send(initReboot(bert, "10.77.0.200"))), "NAK", "somebody else's");
  assert.equal(brief(scene.at(10).send(initReboot(bert, "192.168.1.5"))), "NAK", "another network");
  // The client never leased this free address, so it gets no reply.
  assert.equal(brief(scene.at(10).send(initReboot(bert, "10.77.0.202"))), "ignore no-record");
  assert.equal(
    brief(scene.at(9999).send(initReboot(anna, "10.77.0.200"))),
    "ACK 10.77.0.200",
    "expired, still free",
  );
});

test("a node in INIT-REBOOT gets only its reserved address, even without a stored lease", () => {
  const scene = sceneWithNode();
  assert.equal(brief(scene.send(initReboot(anna, "10.77.0.11"))), "ACK 10.77.0.11");
  assert.equal(brief(scene.send(initReboot(anna, "10.77.0.200"))), "NAK");
});

test("a NAK is broadcast, gives a reason, assigns no address, and echoes the client identifier", () => {
  const scene = sceneWithNode();
  const nak = scene.send(renew({ ...anna, clientId: "0152540000000a" }, "10.77.0.200"));
  assert.ok(nak.kind === "reply" && nak.wire !== undefined);
  assert.deepEqual(nak.to, { address: "255.255.255.255", port: "client" });
  assert.deepEqual([nak.wire.yiaddr, nak.wire.ciaddr, nak.wire.siaddr], ["0.0.0.0", "0.0.0.0", "0.0.0.0"]);
  assert.equal(read(nak.wire, option.message), "n001 has the address 10.77.0.11");
  assert.deepEqual(
    [...nak.wire.options.keys()].sort((a, b) => a - b),
    [53, 54, 56, 61],
  );
});

test("a REQUEST that selects another server is ignored and creates no lease", () => {
  const scene = new Scene();
  scene.at(0).send(ask("DISCOVER", anna));
  const chosen = select(anna, "192.168.9.9", ip("10.77.0.2"));
  assert.equal(brief(scene.at(1).send(chosen)), "ignore other-server");
  assert.deepEqual([...scene.view.leases], []);
});

test("a REQUEST for an address that is unavailable to the client gets a NAK", () => {
  const scene = sceneWithNode();
  scene.join(carl);
  assert.equal(brief(scene.send(select(dora, "10.77.0.200"))), "NAK", "another machine's lease");
  assert.equal(brief(scene.send(select(dora, "10.77.0.11"))), "NAK", "a node's address");
  assert.equal(brief(scene.send(select(dora, "10.77.0.1"))), "NAK", "the head's own");
  assert.equal(brief(scene.send(select(anna, "10.77.0.201"))), "NAK", "a node takes its own or nothing");
  scene.at(20).send(ask("DISCOVER", bert));
  scene.send(ask("DISCOVER", { mac: "52:54:00:00:00:0e" }));
  assert.equal(brief(scene.send(select(dora, "10.77.0.201"))), "NAK", "offered to another machine");
});

test("a REQUEST without an address gets an ACK only after an OFFER", () => {
  const scene = new Scene();
  assert.equal(brief(scene.send(ask("REQUEST", anna))), "ignore no-address-asked");
  scene.send(ask("DISCOVER", anna));
  assert.equal(brief(scene.send(ask("REQUEST", anna))), "ACK 10.77.0.200");
});

test("a machine moves from its pool address to its reserved address when it is added to the inventory", () => {
  const scene = new Scene();
  scene.at(0).join(anna);
  scene.nodes.push(nodeOf("n001", "10.77.0.11", [anna.mac]));
  assert.equal(brief(scene.at(10).send(renew(anna, "10.77.0.200"))), "NAK");
  assert.equal(brief(scene.at(10).send(initReboot(anna, "10.77.0.200"))), "NAK");
  assert.equal(scene.at(11).join(anna), "10.77.0.11");
  const old = scene.view.leases.get(ip("10.77.0.200"));
  assert.deepEqual([old?.state, old?.expiresAtMs], ["released", 11_000], "the pool has its address back");
});

test("a removed node gets a NAK for its old address and then gets a pool address", () => {
  const scene = sceneWithNode();
  scene.at(0).join(anna);
  scene.nodes.length = 0;
  assert.equal(brief(scene.at(10).send(renew(anna, "10.77.0.11"))), "NAK");
  assert.equal(scene.at(11).join(anna), "10.77.0.200");
});

test("a new reservation overrides an existing lease of a pool address", () => {
  const scene = new Scene();
  scene.at(0).join(bert);
  scene.nodes.push(nodeOf("n001", "10.77.0.200", [anna.mac]), nodeOf("n002", "10.77.0.201", [carl.mac]));
  assert.equal(brief(scene.at(10).send(renew(bert, "10.77.0.200"))), "NAK");
  assert.equal(scene.at(11).join(bert), "10.77.0.202");
  assert.equal(scene.at(12).join(anna), "10.77.0.200", "the reservation wins over the lease");
  assert.equal(brief(scene.at(13).send(ask("DISCOVER", dora))), "ignore pool-exhausted");
});

test("the head's and the router's addresses are never offered, even if the pool includes them", () => {
  const scene = new Scene({
    networks: [{ ...ownNetwork, pools: [{ from: ip("10.77.0.253"), to: ip("10.77.0.254") }] }],
    address: ip("10.77.0.253"),
  });
  assert.equal(brief(scene.send(ask("DISCOVER", anna))), "ignore pool-exhausted");
});

test("only the lease holder can free an address with a RELEASE", () => {
  const scene = new Scene();
  scene.at(0).join(anna);
  const give = (client: Ask) =>
    ask("RELEASE", {
      ...client,
      ciaddr: ip("10.77.0.200"),
      options: [optionOf(option.serverId, ip("10.77.0.1"))],
    });
  assert.equal(brief(scene.at(5).send(give(bert))), "ignore not-holder");
  assert.equal(brief(scene.at(5).send(give(anna))), "update");
  assert.equal(scene.view.leases.get(ip("10.77.0.200"))?.state, "released");
  assert.equal(brief(scene.at(6).send(give(anna))), "ignore not-holder", "twice");
  assert.equal(scene.at(7).join(bert), "10.77.0.201", "never used comes before used");
  assert.equal(scene.at(8).join(anna), "10.77.0.200", "it is still the first choice for who had it");
  const foreign = ask("RELEASE", {
    ...anna,
    ciaddr: ip("10.77.0.200"),
    options: [optionOf(option.serverId, ip("10.77.0.2"))],
  });
  assert.equal(brief(scene.at(9).send(foreign)), "ignore other-server");
  assert.equal(brief(scene.at(9).send(ask("RELEASE", anna))), "ignore no-address-asked");
});

test("a DECLINE quarantines the pool address for an hour", () => {
  const scene = new Scene();
  scene.at(0).join(anna);
  const found = ask("DECLINE", { ...anna, options: [optionOf(option.requestedIp, ip("10.77.0.200"))] });
  const noted = scene.at(1).send(found);
  assert.equal(brief(noted), "update");
  assert.deepEqual(noted.events, [
    {
      kind: "refused",
      mac: anna.mac,
      atMs: 1000,
      step: "offered",
      client: "system",
      message: `10.77.0.200 is in use by another machine: ${anna.mac} detected the conflict and declined the address`,
    },
  ]);
  assert.equal(scene.at(2).join(anna), "10.77.0.201");
  assert.equal(scene.at(3).join(bert), "10.77.0.202");
  assert.equal(brief(scene.at(3600).send(ask("DISCOVER", carl))), "ignore pool-exhausted");
  assert.equal(brief(scene.at(3601).send(ask("DISCOVER", carl))), "OFFER 10.77.0.200");
});

test("a DECLINE from a client that does not hold the address is ignored", () => {
  const scene = new Scene();
  scene.join(anna);
  const attack = (address: string) =>
    ask("DECLINE", { ...bert, options: [optionOf(option.requestedIp, ip(address))] });
  for (const address of ["10.77.0.200", "10.77.0.201", "10.77.0.1", "192.168.0.1"]) {
    assert.equal(brief(scene.send(attack(address))), "ignore not-holder", address);
  }
  assert.equal(brief(scene.send(ask("DECLINE", bert))), "ignore no-address-asked");
});

test("a DECLINE of a reserved address is reported, and the node still gets that address", () => {
  const scene = sceneWithNode();
  scene.at(0).join(anna);
  const noted = scene
    .at(1)
    .send(ask("DECLINE", { ...anna, options: [optionOf(option.requestedIp, ip("10.77.0.11"))] }));
  assert.equal(brief(noted), "update");
  assert.deepEqual(messages(noted), ["refused"]);
  assert.equal(scene.at(12).join(anna), "10.77.0.11");
});

test("an INFORM gets options by unicast, and creates no lease", () => {
  const scene = new Scene();
  const ack = scene.send(ask("INFORM", { ...anna, ciaddr: ip("10.77.0.77") }));
  assert.ok(ack.kind === "reply" && ack.wire !== undefined);
  assert.deepEqual(ack.to, { address: "10.77.0.77", port: "client" });
  assert.deepEqual([ack.wire.yiaddr, ack.wire.ciaddr], ["0.0.0.0", "10.77.0.77"]);
  assert.equal(read(ack.wire, option.leaseSeconds), undefined);
  assert.equal(read(ack.wire, option.renewSeconds), undefined);
  assert.deepEqual(read(ack.wire, option.dns), ["10.77.0.1"]);
  assert.deepEqual([...scene.view.leases], []);
  assert.equal(brief(scene.send(ask("INFORM", anna))), "ignore no-address-asked");
  assert.equal(
    brief(scene.send(ask("INFORM", { ...anna, ciaddr: ip("8.8.8.8") }))),
    "ignore foreign-network",
  );
});

test("the server replies through a known relay and ignores an unknown relay", () => {
  const scene = new Scene();
  const relayed: Ask = { ...anna, giaddr: ip("10.77.0.3"), hops: 1, options: [[82, Uint8Array.of(1, 1, 9)]] };
  const offer = scene.send(ask("DISCOVER", relayed));
  assert.ok(offer.kind === "reply" && offer.wire !== undefined);
  assert.deepEqual(offer.to, { address: "10.77.0.3", port: "server" });
  assert.equal(offer.wire.giaddr, "10.77.0.3");
  assert.deepEqual([...(offer.wire.options.get(82) ?? [])], [1, 1, 9]);
  const nak = scene.send(renew(relayed, "192.168.0.9"));
  assert.ok(nak.kind === "reply");
  assert.deepEqual(nak.to, { address: "10.77.0.3", port: "server" });
  assert.equal(nak.wire?.flags, 0x8000, "the relay has to broadcast it");
  assert.equal(
    brief(scene.send(ask("DISCOVER", { ...anna, giaddr: ip("192.168.1.1") }))),
    "ignore foreign-relay",
  );
});

test("an OFFER is unicast to the offered address unless the client sets the broadcast flag", () => {
  const scene = new Scene();
  const straight = { address: "10.77.0.200", port: "client", mac: anna.mac };
  const broadcast = { address: "255.255.255.255", port: "client" };
  const cases = [
    [{ flags: 0 }, straight],
    [{ flags: 0x8000 }, broadcast],
    [{ ciaddr: ip("8.8.8.8") }, straight],
  ] as const;
  for (const [fields, wanted] of cases) {
    const offer = scene.send(ask("DISCOVER", { ...anna, ...fields }));
    assert.ok(offer.kind === "reply");
    assert.deepEqual(offer.to, wanted);
  }
});

test("options 61, 82 and 97 are echoed unchanged", () => {
  const scene = new Scene();
  const uuid = Uint8Array.from({ length: 17 }, (_, at) => at);
  const { wire } = scene.send(
    ask("DISCOVER", {
      ...anna,
      clientId: "ff0102",
      options: [
        [97, uuid],
        [82, Uint8Array.of(2, 1, 5)],
      ],
    }),
  );
  assert.deepEqual([...(wire?.options.get(61) ?? [])], [255, 1, 2]);
  assert.deepEqual([...(wire?.options.get(97) ?? [])], [...uuid]);
  assert.deepEqual([...(wire?.options.get(82) ?? [])], [2, 1, 5]);
});

test("requests from unknown machines get no reply if unknownMachines is 'ignore'", () => {
  const scene = new Scene({ unknownMachines: "ignore" });
  scene.nodes.push(nodeOf("n001", "10.77.0.11", [anna.mac]));
  assert.equal(scene.join(anna), "10.77.0.11");
  const refused = scene.send(ask("DISCOVER", bert));
  assert.equal(brief(refused), "ignore unknown-machine");
  // Only the DISCOVER causes an event.
  assert.deepEqual(messages(refused), ["refused"]);
  const request = scene.send(renew(bert, "10.77.0.9"));
  assert.equal(brief(request), "ignore unknown-machine", "not even a NAK");
  assert.deepEqual(messages(request), []);
});

test("a node gets no reply if its reserved address is outside the request's subnet", () => {
  const scene = new Scene();
  scene.nodes.push(nodeOf("n001", "10.99.0.11", [anna.mac]));
  assert.equal(brief(scene.send(ask("DISCOVER", anna))), "ignore foreign-network");
});

test("the server ignores OFFER, ACK and NAK messages that it receives", () => {
  const scene = new Scene();
  for (const type of ["OFFER", "ACK", "NAK"] as const) {
    assert.equal(brief(scene.send(ask(type, anna))), "ignore server-message");
  }
});

test("a DISCOVER creates one event, but a REQUEST or a renewal creates none", () => {
  const scene = sceneWithNode();
  const offer = scene
    .at(7)
    .send(ask("DISCOVER", { ...anna, options: [optionOf(option.vendorClass, "udhcp 1.36")] }));
  assert.deepEqual(offer.events, [
    {
      kind: "offered",
      mac: mac(anna.mac),
      nodeId: 1,
      atMs: 7000,
      ip: "10.77.0.11",
      client: "system",
      firmware: "unknown",
      vendorClass: "udhcp 1.36",
    },
  ]);
  assert.deepEqual(messages(scene.send(select(anna, "10.77.0.11"))), []);
  assert.deepEqual(messages(scene.send(renew(anna, "10.77.0.11"))), []);
});
