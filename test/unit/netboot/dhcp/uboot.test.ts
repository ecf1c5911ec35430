import assert from "node:assert/strict";
import { test } from "node:test";
import { firmwareOf, readRequest } from "../../../../server/netboot/dhcp/client.ts";
import { decode } from "../../../../server/netboot/dhcp/decode.ts";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";
import type { DhcpPacket } from "../../../../server/netboot/dhcp/packet.ts";
import { loaderKinds, processorOf } from "../../../../server/state/model/arch.ts";
import { goldenPacket, Scene } from "../../../support/dhcp/dhcp-scene.ts";

// The last packet is from U-Boot 2025.01, which writes the architecture type in its vendor class in hexadecimal. The
// others are from U-Boot 2023.01.
const discovers = ["uboot-arm64-discover", "uboot-arm64-efi-discover", "uboot-2025-arm64-efi-discover"];

function firmwareIn(packet: DhcpPacket): string {
  const read = readRequest(packet);
  assert.equal(read.kind, "request");
  return firmwareOf(read.request.client);
}

test("U-Boot on arm64 is recognised even if it sends the architecture type of UEFI firmware", () => {
  for (const name of discovers) assert.equal(firmwareIn(decode(goldenPacket(name))), "uboot-arm64", name);
  assert.equal(processorOf("uboot-arm64"), "arm64");
  assert.equal(firmwareIn(decode(goldenPacket("edk2-arm64-pxe-discover"))), "uefi-arm64");
});

test("U-Boot is offered GRUB whichever loader is configured", () => {
  for (const kind of loaderKinds) {
    for (const name of discovers) {
      const { wire } = new Scene({ loaderFor: () => kind }).send(goldenPacket(name));
      assert.match(wire?.file ?? "", /\/loader\/grubnetaa64\.efi$/, `${name} with ${kind}`);
    }
  }
});

test("U-Boot on a 32-bit Arm board is not mistaken for arm64", () => {
  const packet = decode(goldenPacket("uboot-arm64-discover"));
  const own = [optionOf(option.vendorClass, "U-Boot.armv7"), optionOf(option.architectures, [21])];
  assert.equal(firmwareIn({ ...packet, options: new Map([...packet.options, ...own]) }), "uboot-arm32");
});

test("U-Boot is recognised by a vendor class with different letter case and a chip name", () => {
  const packet = decode(goldenPacket("uboot-arm64-discover"));
  const own = [optionOf(option.vendorClass, "U-boot.armv8.Xilinx_ZynqMP")];
  assert.equal(firmwareIn({ ...packet, options: new Map([...packet.options, ...own]) }), "uboot-arm64");
});
