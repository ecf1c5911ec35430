import assert from "node:assert/strict";
import { test } from "node:test";
import { isRaspberryPi } from "../../../../server/netboot/dhcp/raspberry-pi.ts";
import { Scene, ask, brief, mac, nodeOf } from "../../../support/dhcp/dhcp-scene.ts";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";

const maker = mac("dc:a6:32:01:02:03");
const stranger = mac("52:54:00:01:02:03");
const uuid = Buffer.from("\0RPi4............", "latin1");

test("a Raspberry Pi is recognised by its MAC prefix, its UUID or architecture type 41", () => {
  for (const prefix of ["b8:27:eb", "dc:a6:32", "e4:5f:01", "28:cd:c1", "d8:3a:dd", "2c:cf:67"]) {
    assert.equal(isRaspberryPi(mac(`${prefix}:00:00:01`), [0], undefined), true, prefix);
  }
  assert.equal(isRaspberryPi(stranger, [0], uuid), true);
  assert.equal(isRaspberryPi(stranger, [41], undefined), true);
  assert.equal(isRaspberryPi(stranger, [0], new Uint8Array(17)), false, "a PC");
  assert.equal(isRaspberryPi(stranger, [0], undefined), false);
});

test("a Raspberry Pi with UEFI or U-Boot is treated like any other machine", () => {
  for (const code of [11, 19, 22]) assert.equal(isRaspberryPi(maker, [code], uuid), false, String(code));
});

test("a Raspberry Pi remains the same node when its EEPROM and UEFI send different UUIDs", () => {
  const scene = new Scene();
  scene.nodes.push(nodeOf("pi1", "10.77.0.11", [maker]));
  const eeprom = [
    optionOf(option.vendorClass, "PXEClient:Arch:00000:UNDI:002001"),
    optionOf(option.architectures, [0]),
    optionOf(option.machineUuid, uuid),
  ];
  const uefi = [
    optionOf(option.vendorClass, "PXEClient:Arch:00011:UNDI:003000"),
    optionOf(option.architectures, [11]),
    optionOf(option.machineUuid, Buffer.from("001411c0000000000000000000f8a3c1e7", "hex")),
  ];
  for (const options of [eeprom, uefi, eeprom, uefi]) {
    assert.equal(brief(scene.send(ask("DISCOVER", { mac: maker, options }))), "OFFER 10.77.0.11");
  }
});

test("a Raspberry Pi gets an address, the head's address in siaddr, and its boot menu", () => {
  const options = [
    optionOf(option.vendorClass, "PXEClient:Arch:00000:UNDI:002001"),
    optionOf(option.architectures, [0]),
  ];
  const outcome = new Scene({ raspberryPiDirectory: "/srv/pi" }).send(
    ask("DISCOVER", { mac: maker, options }),
  );
  assert.equal(brief(outcome), "OFFER 10.77.0.200");
  assert.equal(outcome.wire?.siaddr, "10.77.0.1");
  assert.equal(outcome.wire?.file, "");
  assert.match(Buffer.from(outcome.wire?.options.get(43) ?? []).toString("latin1"), /Raspberry Pi Boot/);
  const without = new Scene().send(ask("DISCOVER", { mac: maker, options }));
  assert.deepEqual(
    without.events.map((event) => (event.kind === "refused" ? event.message : event.kind)),
    ["offered", "no boot loader is available for raspberry-pi firmware"],
  );
});
