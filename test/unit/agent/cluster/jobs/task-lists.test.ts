import assert from "node:assert/strict";
import { test } from "node:test";
import { parseRunRequest } from "../../../../../agent/cluster/jobs/run-request.ts";
import { capacitiesOf } from "../../../../../agent/cluster/jobs/task-lists.ts";
import type { KnownLoad } from "../../../../../common/contract.ts";
import { testMember } from "../../../../support/cluster/peer-pair.ts";

const down = testMember(6, { architecture: "amd64" });
const live = [
  testMember(0, { name: "head", role: "head", architecture: "amd64", guests: false }),
  testMember(1, { architecture: "amd64" }),
  testMember(2, { architecture: "amd64", jobLimit: 3 }),
  testMember(3, { architecture: "amd64", drained: true }),
  testMember(4, { architecture: "arm64" }),
];

/** Every machine has 8 cores. */
function capacity(
  options: Record<string, unknown>,
  directory = "/shared",
  hasRunHere = false,
): number | string {
  const request = parseRunRequest({ ...options, task: true });
  assert.ok(!("errors" in request));
  const result = capacitiesOf(
    { request, uid: 1000, directory, id: "head:1" },
    {
      known: () => ({ home: "head", live, all: [...live, down] }),
      load: () => ({ state: "alive", cores: 8 }) as KnownLoad,
      isShared: (path) => path === "/shared",
      hasRunHere: () => hasRunHere,
    },
  );
  return result instanceof Map ? result.values().reduce((sum, tasks) => sum + tasks, 0) : result.message;
}

test("a list counts the cores of the nodes that accept its tasks", () => {
  assert.equal(capacity({}), 8 + 3);
  assert.equal(capacity({ cores: 4 }), 2 + 2);
  assert.equal(
    capacity({ cores: 9 }),
    "no node can accept the job: it needs 9 cores, and the largest machine that may run it has 8",
  );
  assert.equal(capacity({ architecture: "arm64" }), 8);
  assert.equal(capacity({ nodes: "n003" }), 0);
});

test("the head counts only if it is named, or once a task has run there", () => {
  assert.equal(capacity({ nodes: "head,all" }), 8 + 8 + 3);
  assert.equal(capacity({}, "/shared", true), 8 + 8 + 3);
});

test("only the home node counts in a directory that is not shared, unless nodes are named", () => {
  assert.equal(capacity({}, "/tmp"), 8);
  assert.equal(capacity({ nodes: "all" }, "/tmp"), 8 + 3);
});

test("a list's range may include nodes that are down, but not only those, and no unknown ones", () => {
  assert.equal(capacity({ nodes: "n001,n006" }), 8);
  assert.equal(capacity({ nodes: "n006" }), "all selected nodes are down or unreachable");
  assert.equal(capacity({ nodes: "n001,n009" }), "no available node matches n009");
});
