import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test, type TestContext } from "node:test";
import { connectHead } from "../../../../agent/session/head-client.ts";
import { TaskRunner } from "../../../../agent/session/tasks.ts";
import { type BmcTask, type Task, taskKinds } from "../../../../common/tasks.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";

const { signal } = new AbortController();
const load = { average: [0, 0, 0], runnable: 0, memoryAvailableBytes: 1, cpuBusy: 0 };
const bmcTask: BmcTask = {
  kind: "bmc",
  address: "10.0.9.1",
  netmask: "255.0.0.0",
  password: "hunter2",
  enablesIpmi: true,
};

/** Boots n1 as far as its agent, whose credential is `mine`. */
async function bootedRack(t: TestContext) {
  const rack = await openBootRack(t);
  t.after(rack.close);
  const script = await (await fetch(`${rack.base}/boot/52-54-00-00-00-01/script.ipxe`)).text();
  const token = (await (await fetch(/http\S+\/overlay/.exec(script)?.[0] ?? "")).text()).replace(
    "token=",
    "",
  );
  const plain = connectHead(`${rack.base}/node/n1`);
  const authority = rack.registry.authorityCertificate();
  const secure = connectHead(`${rack.base}/node/n1`, () => authority);
  t.after(() => [plain, secure].forEach((each) => each.close()));
  await plain.post("/credential", token, { credentialDigest: hash("sha256", "mine") });
  const report = (more = {}) => plain.post("/report", "mine", { uptimeSeconds: 9, load, ...more });
  return { ...rack, plain, secure, report };
}

test("a report announces tasks in order, and a lost result is sent again without repeating the work", async (t) => {
  const { tasks, node, plain, report } = await bootedRack(t);
  assert.equal(tasks.refusal(node), "the node is not up");
  assert.equal((await report()).hasTask, undefined);
  assert.equal(tasks.refusal(node), undefined);

  const results = [
    tasks.run(node, { kind: "compute", maxBytes: 2 ** 26 }, signal),
    tasks.run(node, { kind: "network", token: "t" }, signal),
  ];
  assert.equal((await report()).hasTask, true);
  const ran: Task["kind"][] = [];
  let losses = 1;
  const runner = new TaskRunner({
    head: {
      post: (path, ...rest) =>
        path === "/task-result" && losses-- > 0
          ? Promise.reject(new Error("lost"))
          : plain.post(path, ...rest),
    },
    run: async ({ kind }) => (ran.push(kind) === 1 ? { cpu: 1, memory: 2 } : { error: "x".repeat(900) }),
    say: () => undefined,
  });
  while ((await report()).hasTask) await runner.announced("mine");
  assert.deepEqual(ran, ["compute", "network"]);
  assert.deepEqual(await Promise.all(results), [{ cpu: 1, memory: 2 }, { error: "x".repeat(500) }]);
});

test("a BMC password goes only over TLS, and only to the node's credential", async (t) => {
  const { tasks, node, plain, secure } = await bootedRack(t);
  const refused = tasks.run(node, bmcTask, signal);
  assert.deepEqual(
    [
      (await plain.post("/task", "mine", { kinds: taskKinds })).status,
      (await refused).error?.includes("TLS"),
    ],
    [204, true],
  );

  const cancel = new AbortController();
  const sent = tasks.run(node, bmcTask, cancel.signal);
  assert.equal((await secure.post("/task", "another", { kinds: taskKinds })).status, 403);
  assert.deepEqual(JSON.parse((await secure.post("/task", "mine", { kinds: taskKinds })).body).task, bmcTask);
  await secure.post("/task-result", "mine", { id: "of an earlier task" });
  cancel.abort();
  assert.deepEqual(await sent, { error: "the task was cancelled" });
  assert.equal((await secure.post("/task", "mine", { kinds: taskKinds })).status, 204);
});

test("a task fails if the node does not fetch it, or sends no result", async (t) => {
  const { tasks, node } = await bootedRack(t);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const [first, second] = [1, 2].map(() => tasks.run(node, { kind: "compute", maxBytes: 2 ** 26 }, signal));
  t.mock.timers.tick(60_000);
  tasks.fetch(node, false, { kinds: taskKinds });
  t.mock.timers.tick(140_000);
  t.mock.timers.reset();
  assert.match((await first)?.error ?? "", /did not fetch/);
  assert.match((await second)?.error ?? "", /sent no result/);
  assert.equal(tasks.has(node.id), false);
});
