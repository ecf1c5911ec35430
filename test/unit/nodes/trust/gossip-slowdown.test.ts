import assert from "node:assert/strict";
import { test } from "node:test";
import { serveHead } from "../../../support/head/served-head.ts";

test("the member list has the configured gossip slowdown, and omits the default", async (t) => {
  const slowdownWith = async (config: string): Promise<number | undefined> =>
    (await (await serveHead(t, config)).core.registry.membership(0)).gossipSlowdown;
  assert.equal(await slowdownWith("cluster: { gossipSlowdown: 4 }"), 4);
  assert.equal(await slowdownWith(""), undefined);
});
