import assert from "node:assert/strict";
import { test } from "node:test";
import { inherited } from "../../../../server/state/model/inherited.ts";
import { lineagesOf } from "../../../../server/state/model/lineage.ts";
import type { Group } from "../../../../server/state/model/node.ts";
import { nodeOf } from "../../../support/dhcp/dhcp-scene.ts";

const groups: Record<string, Group> = {
  silent: { name: "silent", kernelArguments: [] },
  grub: { name: "grub", loader: "grub", kernelArguments: [] },
  ipxe: { name: "ipxe", loader: "ipxe", image: "debian-12", kernelArguments: [] },
};
const directory = { lineage: lineagesOf((name) => groups[name]) };
const node = nodeOf("n1", "10.77.0.5", []);

test("the node takes precedence, then its groups in order, then the site", () => {
  const loader = (own: object) =>
    inherited("loader", { ...node, ...own }, directory, { loader: "ipxe" as const });
  assert.deepEqual(loader({}), { value: "ipxe", from: "site" });
  assert.deepEqual(loader({ groups: ["silent", "grub", "ipxe"] }), { value: "grub", from: "group grub" });
  assert.deepEqual(loader({ groups: ["ipxe", "grub"] }), { value: "ipxe", from: "group ipxe" });
  assert.deepEqual(loader({ groups: ["ipxe"], loader: "grub" }), { value: "grub", from: "node" });
});

test("each setting is inherited separately, and an unknown machine gets the site's value", () => {
  const site = { image: "debian-13", loader: "grub" } as const;
  const both = { ...node, groups: ["grub", "ipxe"] };
  assert.deepEqual(inherited("image", both, directory, site), { value: "debian-12", from: "group ipxe" });
  assert.deepEqual(inherited("loader", undefined, directory, site), { value: "grub", from: "site" });
});
