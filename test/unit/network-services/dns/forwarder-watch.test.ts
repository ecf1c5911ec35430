import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { ForwarderWatch } from "../../../../server/network-services/dns/forwarder-watch.ts";
import { ForwarderRecordStore } from "../../../../server/state/store/forwarder-records.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { until } from "../../../support/general/until.ts";

test("the head stores the names that a forwarder has resolved, and probes with them after a restart", async (t) => {
  const { core } = await serveHead(t);
  const options = { servers: () => ["192.0.2.2"], areNamed: false, log: silentLog };
  const question = { name: "licence.site.test", type: "A" };
  const asked: object[] = [];
  const [before, after] = [1, 2].map(
    () => new ForwarderWatch({ ...options, store: new ForwarderRecordStore(core.database) }),
  );
  before.start(async () => 0);
  before.health.observe("192.0.2.2", 0, () => question);
  await before.stop();
  after.start(async (_, each) => void asked.push(each));
  try {
    await until("the forwarder is failing", () => after.health.failing().length > 0);
  } finally {
    await after.stop();
  }
  assert.deepEqual(asked[0], question);
  assert.deepEqual(after.health.failing(), [{ address: "192.0.2.2", failure: "silent", isCertain: true }]);
});
