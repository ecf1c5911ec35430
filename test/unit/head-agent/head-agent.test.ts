import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import pino from "pino";
import { LoadLink } from "../../../server/frontend/load-link.ts";
import { HeadAgent } from "../../../server/head-agent/head-agent.ts";
import type { Ipv4 } from "../../../server/lib/ipv4.ts";
import { temporaryDirectory } from "../../support/temporary.ts";

test("without a C compiler the head has no agent, says what to do, and stops as ever", async (t) => {
  const directory = temporaryDirectory(t);
  const logged: string[] = [];
  const nothing = new Uint8Array();
  const fault = "cannot compile mexec: cc: not found; run scripts/setup, which installs the compiler";
  const never = (): never => assert.fail("nobody is certified");
  const agent = new HeadAgent({
    loadLink: new LoadLink(),
    config: { address: "10.0.1.254" as Ipv4, socket: join(directory, "api.sock"), stateDirectory: directory },
    registry: { certify: never, membership: never, version: never },
    name: "pc1",
    programs: async () => ({
      agent: nothing,
      storage: nothing,
      mon: nothing,
      migration: nothing,
      head: nothing,
      fault,
    }),
    searchPath: "",
    clock: { nowMs: () => 1 },
    log: pino({}, { write: (line: string) => void logged.push(line) }),
  });
  await agent.start();
  await new Promise(setImmediate);
  assert.deepEqual(agent.status(), { state: "failed", detail: fault, counters: { restarts: 0 } });
  assert.match(logged.join(""), /cannot start the head's agent/);
  assert.match(logged.join(""), /run scripts\/setup/);
  assert.equal(existsSync(join(directory, "native")), false);
  await agent.stop();
  assert.equal(agent.status().state, "stopped");
});
