import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import type { ChangeResponse } from "../../../server/state/model/responses/changes.ts";
import type { JobStatusResponse } from "../../../server/state/model/responses/jobs.ts";
import { fakeHead, page } from "./fake-head.ts";
import { provision } from "./in-process.ts";
import { spawnProvision } from "./own-process.ts";
import { status as headStatus } from "./fixtures.ts";

const changed: ChangeResponse = {
  dryRun: false,
  changed: ["n001", "n002"],
  unchanged: [],
  failed: [],
  lines: ["n001: drained", "n002: drained"],
};
const drained = { atMs: 1, by: "root", evicts: false };

/** Returns a status with these numbers of jobs left on n001 and n002. Undefined means that the node has not reported. */
function statuses(...left: readonly (number | undefined)[]): JobStatusResponse {
  return {
    running: true,
    nodes: left.map((guests, index) => ({
      name: `n00${index + 1}`,
      phase: "up",
      drained,
      settled: guests === 0,
      ...(guests === undefined ? {} : { guests }),
    })),
  };
}

/** Starts a head that responds to each poll with the next status, and then repeats the last one. */
async function draining(context: TestContext, answers: readonly JobStatusResponse[]) {
  const left = [...answers];
  return await fakeHead(context, {
    "POST /api/v1/job-rules": changed,
    "GET /api/v1/status": { ...headStatus, running: answers[0]?.running },
    "GET /api/v1/job-rules": () => page(...((left.length > 1 ? left.shift() : left[0])?.nodes ?? [])),
  });
}

describe("drain", () => {
  it("waits until the last job has ended, and prints how many are left", async (context) => {
    const head = await draining(context, [statuses(undefined, 2), statuses(1, 2), statuses(0, 0)]);
    const { status, stdout, stderr } = await provision(["drain", "n[1-2]", "--config", head.config]);
    assert.equal(stderr, "2 jobs left on n[001-002]\n3 jobs left on n[001-002]\n");
    assert.equal(stdout, "n001: drained\nn002: drained\ndraining: n[001-002]\ndrained: n[001-002]\n");
    assert.equal(status, 0);
    assert.deepEqual(head.requests[0]?.fields, { range: "n[1-2]", change: { kind: "drain", now: false } });
    assert.deepEqual(head.requests.at(-1)?.fields, { range: "n[1-2]", all: true });
  });

  it("stops waiting when --timeout expires", async (context) => {
    const head = await draining(context, [statuses(0, 5)]);
    const words = ["drain", "n[1-2]", "--timeout", "0", "--config", head.config];
    const { status, stderr } = await provision(words);
    assert.equal(stderr, "5 jobs left on n002; draining continues\ntry: provision drain 'n002' --now\n");
    assert.equal(status, 1);
  });

  it("Ctrl-C leaves the nodes draining, and prints how to undo that", async (context) => {
    const head = await draining(context, [statuses(3, 0)]);
    const { status, stderr } = await spawnProvision(["drain", "n[1-2]", "--config", head.config], {
      interruptAt: "3 jobs left",
    });
    assert.match(stderr, /continue to drain; to undo: provision undrain 'n\[1-2\]'\n.*interrupted/s);
    assert.equal(status, 130);
    assert.equal(head.requests.filter(({ route }) => route.startsWith("POST ")).length, 1);
  });

  it("fails without a head if a node still has jobs", async (context) => {
    const head = await draining(context, [{ ...statuses(1, 0), running: false }]);
    const { status, stderr } = await provision(["drain", "n[1-2]", "--config", head.config]);
    assert.match(stderr, /^provision: no head is running; n\[001-002\] will start to drain/);
    assert.equal(status, 1);
  });

  it("--json prints the change and the status of the nodes", async (context) => {
    const head = await draining(context, [statuses(0, 0)]);
    const { stdout } = await provision(["drain", "n[1-2]", "--json", "--config", head.config]);
    assert.deepEqual(JSON.parse(stdout), { ...changed, ...statuses(0, 0) });
  });
});

describe("reboot", () => {
  type JobStatus = Partial<JobStatusResponse["nodes"][number]>;
  const rack = (...nodes: readonly JobStatus[]): JobStatusResponse => ({
    running: true,
    nodes: nodes.map((node, index) => ({ name: `n00${index + 1}`, phase: "up", bootId: 1, ...node })),
  });
  const [working, back] = [{ rebooting: drained, reboot: { jobsLeft: 2 } }, { bootId: 2 }];
  const reboot = async (context: TestContext, answers: readonly JobStatusResponse[], ...words: string[]) => {
    const head = await draining(context, answers);
    const result = await provision(["reboot", "n[1-2]", ...words, "--config", head.config]);
    return {
      ...result,
      orders: head.requests.filter(({ route }) => route.startsWith("POST ")).map(({ fields }) => fields),
    };
  };

  it("follows each node from its last jobs until it is up again", async (context) => {
    const steps = [
      rack({}, {}),
      rack(working, { rebooting: drained }),
      rack({ ...back, phase: "root" }, back),
      rack(back, back),
    ];
    const { status, stdout, stderr, orders } = await reboot(context, steps, "--now");
    assert.equal(stderr, "n001 (2 jobs left), n002 (no report yet)\nn001 (phase root)\n");
    assert.match(stdout, /^rebooted: n\[001-002\]$/m);
    assert.deepEqual(orders, [{ range: "n[1-2]", change: { kind: "reboot", now: true }, dryRun: false }]);
    assert.equal(status, 0);
  });

  it("names the nodes that are not up when --timeout expires, and gives advice", async (context) => {
    const { status, stdout, stderr } = await reboot(
      context,
      [rack({}, {}), rack(working, back)],
      "--timeout",
      "0",
      "--json",
    );
    assert.equal(stderr, "reboot not finished: n001 (2 jobs left)\ntry: provision reboot 'n001' --now\n");
    assert.deepEqual(JSON.parse(stdout), { ...changed, ...rack(working, back), rebooted: ["n002"] });
    assert.equal(status, 1);
  });

  it("stops waiting when only nodes that have not come back are left", async (context) => {
    const gone = { phase: "down", rebooting: drained, overdue: true } as const;
    const steps = [rack({}, {}), rack(gone, { ...back, phase: "root" }), rack(gone, back)];
    const { status, stdout, stderr } = await reboot(context, steps);
    assert.match(stderr, /reboot not finished: n001 \(has not come back\)\ntry: provision why n001\n$/);
    assert.match(stdout, /^rebooted: n002$/m);
    assert.equal(status, 1);
  });

  it("reports a cancelled reboot as a failure", async (context) => {
    const { status, stderr } = await reboot(context, [rack({}, {}), rack({}, back)]);
    assert.equal(stderr, "not rebooted because the reboot was cancelled: n001\n");
    assert.equal(status, 1);
  });

  it("requests no reboot if no head is running", async (context) => {
    const { status, stderr, orders } = await reboot(context, [{ ...rack({}, {}), running: false }]);
    assert.match(stderr, /no head is running/);
    assert.deepEqual([status, orders], [1, []]);
  });
});

const requests: readonly { words: string; body: object; says: string }[] = [
  { words: "drain n1 --now --no-wait", body: { change: { kind: "drain", now: true } }, says: "draining" },
  {
    words: "drain n1 --dry-run",
    body: { change: { kind: "drain", now: false }, dryRun: true },
    says: "draining",
  },
  {
    words: "reboot n1 --cancel",
    body: { change: { kind: "cancel-reboot" }, dryRun: false },
    says: "cancelled",
  },
  { words: "undrain n1", body: { change: { kind: "undrain" } }, says: "undrained" },
  { words: "block n1", body: { change: { kind: "block" } }, says: "blocked" },
  { words: "unblock n1", body: { change: { kind: "unblock" } }, says: "unblocked" },
  { words: "limit n1 3", body: { change: { kind: "limit", limit: 3 } }, says: "limited" },
  { words: "limit n1 none", body: { change: { kind: "limit", limit: null } }, says: "limited" },
];

describe("rules for remote jobs", () => {
  for (const { words, body, says } of requests) {
    it(words, async (context) => {
      const head = await fakeHead(context, { "POST /api/v1/job-rules": changed });
      const { status, stdout, stderr } = await provision([...words.split(" "), "--config", head.config]);
      assert.equal(stderr, "");
      assert.match(stdout, new RegExp(`^${says}: n\\[001-002\\]$`, "m"));
      assert.equal(status, 0);
      assert.deepEqual(
        head.requests.map((request) => request.fields),
        [{ range: "n1", ...body }],
      );
    });
  }

  it("an invalid limit is a usage error and sends no request", async (context) => {
    const head = await fakeHead(context, {});
    const { status, stderr } = await provision(["limit", "n1", "many", "--config", head.config]);
    assert.equal(
      stderr,
      'provision: jobs: expected a number from 0 to 1023 or "none", found "many"\ntry: provision help limit\n',
    );
    assert.equal(status, 2);
    assert.deepEqual(head.requests, []);
  });
});
