import assert from "node:assert/strict";
import { test } from "node:test";
import type { DhcpSite } from "../../../../server/netboot/dhcp/site.ts";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";
import { nodeOf, read, Scene, select } from "../../../support/dhcp/dhcp-scene.ts";

const mac = "52:54:00:00:00:0a";

/** Returns the ACK for a node's PXE firmware. */
function ackFor(site: Partial<DhcpSite>, { architecture = 0, maxBytes = 1260 } = {}) {
  const scene = new Scene(site);
  scene.nodes.push(nodeOf("n1", "10.77.0.9", [mac]));
  const options = [
    optionOf(option.vendorClass, "PXEClient"),
    optionOf(option.architectures, [architecture]),
    optionOf(option.maxMessageBytes, maxBytes),
  ];
  const { wire } = scene.send(select({ mac, options }, "10.77.0.9"));
  assert.equal(wire?.yiaddr, "10.77.0.9");
  return wire;
}

test("firmware that loads iPXE gets a command line that retries, in one piece", () => {
  for (const architecture of [0, 7, 11]) {
    const ack = ackFor({}, { architecture });
    assert.match(
      Buffer.from(read(ack, option.ipxe)?.get(81) ?? []).toString(),
      /^autoboot(?: \|\| autoboot){20}$/,
    );
    assert.ok((ack.options.get(option.ipxe.code)?.length ?? 0) <= 255);
  }
});

test("another loader, a node that boots from its disk and a small packet get no such line", () => {
  for (const ack of [
    ackFor({ loaderFor: () => "pxelinux" }),
    ackFor({ bootsLocally: () => true }),
    ackFor({}, { maxBytes: 576 }),
  ])
    assert.equal(read(ack, option.ipxe), undefined);
});

test("the line displaces none of the site's options", () => {
  const large = [224, 225, 226].map((code) => ({ code, value: new Uint8Array(250) }));
  assert.deepEqual(
    [...ackFor({ options: large }).options.keys()].filter((code) => code >= 175),
    [224, 225, 226],
  );
  const own = Uint8Array.of(176, 1, 1);
  assert.deepEqual([...(ackFor({ options: [{ code: 175, value: own }] }).options.get(175) ?? [])], [...own]);
});
