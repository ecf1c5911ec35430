import assert from "node:assert/strict";
import { test } from "node:test";
import { type DhcpRequest, readRequest } from "../../../../server/netboot/dhcp/client.ts";
import { decode } from "../../../../server/netboot/dhcp/decode.ts";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";
import type { DhcpPacket } from "../../../../server/netboot/dhcp/packet.ts";
import { type Ask, ask, goldenPacket } from "../../../support/dhcp/dhcp-scene.ts";

function requestOf(packet: DhcpPacket): DhcpRequest {
  const reading = readRequest(packet);
  assert.equal(reading.kind, "request");
  return reading.request;
}

function reasonOf(packet: DhcpPacket): string {
  const reading = readRequest(packet);
  return reading.kind === "ignore" ? reading.reason : "request";
}

const any: Ask = { mac: "52:54:00:00:00:01" };

/** Returns the kind of client that sent a captured packet, with its transport and architecture, as one line. */
function who(name: string): string {
  const { client } = requestOf(decode(goldenPacket(name)));
  if (client.kind === "system") return "system";
  const detail = client.kind === "firmware" ? client.transport : `http ${client.http}`;
  return `${client.kind} ${detail} ${client.architecture.name}`;
}

test("captured requests are classified by client kind, transport and architecture", () => {
  assert.equal(who("edk2-x64-pxe-discover"), "firmware tftp uefi-x64");
  assert.equal(who("edk2-x64-pxe-request"), "firmware tftp uefi-x64");
  assert.equal(who("edk2-x64-secureboot-discover"), "firmware tftp uefi-x64");
  assert.equal(who("edk2-arm64-pxe-discover"), "firmware tftp uefi-arm64");
  assert.equal(who("edk2-x64-http-discover"), "firmware http uefi-x64-http");
  assert.equal(who("ipxe-bios-discover"), "ipxe http true bios");
  assert.equal(who("ipxe-efi-request"), "ipxe http true uefi-x64");
  assert.equal(who("networkd-discover"), "system");
});

test("iPXE is recognised by a user class in RFC 3004 format, with or without the http feature", () => {
  const ipxe = (features: readonly [number, Uint8Array][]) =>
    requestOf(
      ask("DISCOVER", {
        ...any,
        options: [
          optionOf(option.vendorClass, "PXEClient:Arch:00000:UNDI:002001"),
          optionOf(option.userClass, ["iPXE"]),
          optionOf(option.architectures, [0]),
          optionOf(option.ipxe, new Map(features)),
        ],
      }),
    ).client;
  const http: [number, Uint8Array] = [19, Uint8Array.of(1)];
  assert.deepEqual(ipxe([http]).kind === "ipxe" && ipxe([http]), { ...ipxe([http]), http: true });
  assert.deepEqual(ipxe([]), { ...ipxe([]), kind: "ipxe", http: false });
});

test("an iPXE that sends no feature list is assumed not to support HTTP", () => {
  const { client } = requestOf(ask("DISCOVER", { ...any, options: [optionOf(option.userClass, ["iPXE"])] }));
  assert.ok(client.kind === "ipxe" && !client.http);
});

test("without option 93, the architecture comes from the vendor class and defaults to BIOS", () => {
  const named = (vendorClass: string) => {
    const { client } = requestOf(
      ask("DISCOVER", { ...any, options: [optionOf(option.vendorClass, vendorClass)] }),
    );
    return client.kind === "system" ? "system" : client.architecture.name;
  };
  assert.equal(named("PXEClient:Arch:00007:UNDI:003000"), "uefi-x64");
  assert.equal(named("PXEClient"), "bios");
  assert.equal(named("HTTPClient:Arch:00016"), "uefi-x64-http");
  assert.equal(named("PXEClient:Arch:00077"), "arch-77");
  assert.equal(named("MSFT 5.0"), "system");
});

test("the server chooses the first supported architecture in option 93", () => {
  const { client } = requestOf(
    ask("DISCOVER", {
      ...any,
      options: [optionOf(option.vendorClass, "PXEClient"), optionOf(option.architectures, [6, 7])],
    }),
  );
  assert.ok(client.kind === "firmware" && client.architecture.name === "uefi-x64");
});

test("option 175 is ignored if the client is not iPXE", () => {
  const options = [[175, Uint8Array.of(9, 200)]] as const;
  assert.equal(requestOf(ask("DISCOVER", { ...any, options })).client.kind, "system");
});

test("server replies and packets without a usable MAC address are ignored with a specific reason", () => {
  const discover = ask("DISCOVER", any);
  assert.equal(reasonOf({ ...discover, op: 2 }), "not-a-request");
  assert.equal(reasonOf({ ...discover, htype: 32, hlen: 0 }), "not-ethernet");
  assert.equal(reasonOf({ ...discover, chaddr: new Uint8Array(16) }), "bad-mac");
  assert.equal(reasonOf({ ...discover, chaddr: new Uint8Array(16).fill(255) }), "bad-mac");
});

test("a request without a message type is BOOTP", () => {
  assert.equal(requestOf({ ...ask("DISCOVER", any), options: new Map() }).type, "BOOTP");
});

test("a malformed option does not invalidate the request", () => {
  const options = [
    [61, []],
    [50, [10]],
    [54, [10, 77, 0, 1, 9]],
    [57, [1]],
    [53, [3, 1]],
  ] as const;
  const packet = ask("REQUEST", {
    ...any,
    options: options.map(([code, bytes]) => [code, Uint8Array.from(bytes)]),
  });
  const { type, clientId, requestedIp, serverId, maxMessageBytes } = requestOf(packet);
  // An option that is too short is treated as absent. Extra bytes at the end of an option are ignored.
  assert.deepEqual(
    [type, clientId, requestedIp, serverId, maxMessageBytes],
    ["REQUEST", undefined, undefined, "10.77.0.1", undefined],
  );
});

test("ciaddr is ignored in a REQUEST that asks for a different address in option 50", () => {
  const request = ask("REQUEST", { ...any, options: [[50, Uint8Array.of(10, 77, 0, 200)]] });
  assert.equal(requestOf({ ...request, ciaddr: "192.0.2.7" as never }).packet.ciaddr, "0.0.0.0");
});

test("an InfiniBand port gets the same substitute MAC address for each format of its client identifier", () => {
  const macOf = (clientId: string): string =>
    requestOf({ ...ask("DISCOVER", { ...any, clientId }), htype: 32, hlen: 0 }).mac;
  assert.equal(macOf("ff000000000002000002c9000002c90300112233"), macOf("200002c90300112233"));
  assert.notEqual(macOf("200002c90300112234"), macOf("200002c90300112233"));
});

test("a client is identified by option 61, or by MAC address if that option is absent", () => {
  assert.equal(requestOf(ask("DISCOVER", any)).identity, "mac:52:54:00:00:00:01");
  assert.equal(requestOf(ask("DISCOVER", { ...any, clientId: "ff00aa" })).identity, "id:ff00aa");
});

test("a client's host name and vendor class are sanitized for logs and listings", () => {
  const { hostname, vendorClass, requestedIp } = requestOf(
    ask("DISCOVER", {
      ...any,
      options: [
        optionOf(option.hostname, "a\u001b[2J; rm -rf /"),
        optionOf(option.vendorClass, `x\u001b\n${"y".repeat(200)}`),
        [50, new Uint8Array(4)],
      ],
    }),
  );
  assert.equal(hostname, undefined);
  assert.equal(vendorClass, `x..${"y".repeat(125)}`);
  assert.equal(requestedIp, undefined, "0.0.0.0 asks for nothing");
});
