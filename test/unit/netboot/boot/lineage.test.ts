import assert from "node:assert/strict";
import { test } from "node:test";
import { kernelArguments } from "../../../../server/netboot/boot/boot-plan.ts";
import { lineagesOf } from "../../../../server/state/model/lineage.ts";
import type { Group } from "../../../../server/state/model/node.ts";
import { directoryOf, nodeOf } from "../../../support/dhcp/dhcp-scene.ts";

const groups: Record<string, Group> = {
  compute: { name: "compute", groups: ["rack1"], kernelArguments: ["compute"] },
  rack1: { name: "rack1", kernelArguments: ["rack1"] },
};
const node = { ...nodeOf("n1", "10.77.0.5", []), groups: ["compute"], kernelArguments: ["own"] };
const image = { kernelArguments: ["image"] } as never;

test("kernel arguments are ordered from general to specific, with a group after its parents", () => {
  const directory = { ...directoryOf([node]), lineage: lineagesOf((name) => groups[name]) };
  const list = kernelArguments({
    node,
    image,
    directory,
    siteArguments: ["site"],
    rebootsByDefault: false,
    rootArguments: ["root=x"],
  });
  assert.deepEqual(
    list.filter((word) => !word.includes("=")),
    ["image", "site", "rack1", "compute", "own"],
  );
});

test("a node omits arguments of every level below it, but none that the head generates", () => {
  const omitting = { ...node, omittedKernelArguments: ["image", "site", "rack1", "own", "root"] };
  const list = kernelArguments({
    node: omitting,
    image,
    directory: { ...directoryOf([omitting]), lineage: lineagesOf((name) => groups[name]) },
    siteArguments: ["site=1"],
    rebootsByDefault: false,
    rootArguments: ["root=x"],
  });
  assert.deepEqual(
    list.filter((word) => !word.includes(".")),
    ["root=x", "compute", "own"],
  );
});
