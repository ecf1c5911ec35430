import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { withRack } from "../support/network/netns.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

test("HAProxy starts with its last good configuration if it rejects the new one", (t) =>
  withRack({ clients: [] }, async (rack) => {
    const driver = [
      process.execPath,
      join(import.meta.dirname, "../support/frontend/haproxy-start-driver.ts"),
    ];
    const directory = temporaryDirectory(t);
    const start = async (check: string) =>
      JSON.parse((await rack.exec(rack.head, [...driver, directory, check])).stdout);
    assert.deepEqual(await start("/health"), { ports: [8099], loaded: ["/health"] });
    // Validation refuses this path. It stands for any line that the installed HAProxy rejects.
    const { problem, ...state } = await start("/it's");
    assert.deepEqual(state, { ports: [8099], loaded: ["/health"] });
    assert.match(problem, /^HAProxy keeps its previous configuration: .*unmatched quote/);
  }));
