import assert from "node:assert/strict";
import { test } from "node:test";
import { serveHead } from "../../../support/head/served-head.ts";

test("the member list marks a machine while it boots from its own disk", async (t) => {
  const { core, run } = await serveHead(t, "");
  await run("add-node", "storage1", "--setting", "boot=local");
  const local = await core.registry.membership(0);
  await run("set-node", "storage1", "--unset", "boot");
  const network = await core.registry.membership(0);
  assert.deepEqual([local.members[1]?.bootsLocally, network.members[1]?.bootsLocally], [true, undefined]);
  assert.notEqual(local.version, network.version);
});
