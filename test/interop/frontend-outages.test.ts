import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { FrontendRack } from "../support/frontend/frontend-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";
import { provisionOrThrow } from "../unit/cli/in-process.ts";

// A real head, HAProxy and web servers in network namespaces. The tests share them and run in order.
let rack: FrontendRack;
const options = timeLimit(300);
const run = (line: string) => provisionOrThrow([...line.split(" "), "--config", rack.head.config]);

before(async () => {
  rack = await FrontendRack.start(2, { headAgent: false });
  const server = join(import.meta.dirname, "../support/frontend/web-server-driver.ts");
  for (const node of ["n1", "n2"]) {
    void rack.spawn([...rack.inside(node), process.execPath, server, node]);
    await until(`${node} serves`, async () => (await rack.curl(node, "http://127.0.0.1:8080/sick")) === node);
  }
}, options);

after(() => rack.dispose());

test("a drain warns only if it takes a service's last working nodes", options, async () => {
  assert.equal((await run("add-service web --nodes all --port 8080 --listen :80")).stderr, "");
  await rack.waitForStates("n1:up n2:up");
  assert.match(
    (await run("drain all --dry-run")).stderr,
    /n\[1-2] are the last working nodes of the service web/,
  );
  assert.doesNotMatch((await run("drain n1")).stderr, /warning/);
  const last = await run("drain n2");
  assert.match(last.stderr, /warning: n2 is the last working node of the service web/);
  assert.equal(last.status, 0);
  await run("undrain all");
  await rack.waitForStates("n1:up n2:up");
});

test(
  "a change that leaves a service without working nodes warns, and each outage is a problem",
  options,
  async () => {
    // The drain's outage of `web` can still count as open, and the head logs only the start of a problem.
    await run("add-service blog --nodes all --port 8080 --listen :82");
    const outage = /the service blog has no working node: 2 down \(HTTP status 503\)/;
    assert.match((await run("set-service blog --check /health")).stderr, outage);
    assert.match((await run("status")).stdout, outage);
    await until("the first outage is logged", () => outage.test(rack.head.said()));
    const second = /the service shop has no working node: 1 down \(connection refused/;
    assert.match((await run("add-service shop --nodes n1 --port 9 --listen :81")).stderr, second);
    await until("the second outage is logged", () => second.test(rack.head.said()));
    assert.equal((await run("set-service blog --no-check")).stderr, "");
  },
);
