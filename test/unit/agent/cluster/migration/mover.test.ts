import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Mover } from "../../../../../agent/cluster/migration/mover.ts";
import { moveMessage } from "../../../../../agent/cluster/migration/protocol.ts";
import { TargetHistory } from "../../../../../agent/cluster/migration/target-history.ts";
import { testMember } from "../../../../support/cluster/peer-pair.ts";

type Reply = { accepts: boolean; reason: string; code?: string };

const fails = { accepts: true, reason: "criu restore failed: Can't open file" };
const newerCpu = { accepts: false, code: "cpu", reason: "its CPU has an XSAVE size of 2696 bytes, not 832" };
const full = { accepts: false, reason: "it has too little memory" };

/** Returns a function that attempts one move and returns the nodes that got an offer. Node 1 is the least loaded, then node 2, and so on. */
function drain(replies: readonly Reply[]): () => Promise<number[]> {
  const members = replies.map((_, index) => testMember(index + 1));
  const load = { state: "alive", ageMs: 0, cores: 32, speed: 100, jobsGuest: 0, servingLoad: 0 };
  const memory = { memoryTotalMiB: 65_536, memoryAvailableMiB: 60_000 };
  const asked: number[] = [];
  const mover = new Mover({
    own: () => testMember(99),
    criu: { installed: true, tracksMemory: async () => false },
    allMembers: () => members,
    someLoads: () => members.map(({ id }) => ({ ...load, ...memory, id, runnable: 3200 + 100 * id })),
    isShared: (path: string) => path.startsWith("/shared/"),
    isSharedWith: async () => true,
    say: () => undefined,
    open: async (id: number) => {
      asked.push(id);
      const { accepts, reason, code } = replies[id - 1];
      const channel = { send: () => true, destroy: () => undefined, onMessage: undefined };
      setImmediate(() => {
        if (accepts) channel.onMessage(moveMessage.accepted, Buffer.alloc(0));
        if (code) channel.onMessage(moveMessage.declineCode, Buffer.from(code));
        channel.onMessage(moveMessage.declined, Buffer.from(reason));
      });
      return channel;
    },
  });
  const group = { resources: async () => ({ open: [], sockets: new Map() }), memoryBytes: async () => 1 };
  const tracker = { report: async () => ({ files: [] }), setMoving: () => undefined };
  const job = {
    group,
    tracker,
    description: { cores: 1, detached: true, owner: { uid: 7, gid: 7 } },
    resume: () => undefined,
  };
  return async () => {
    await mover.move(job, { cause: "drain" });
    return asked.splice(0);
  };
}

const upTo = (last: number): number[] => Array.from({ length: last }, (_, index) => index + 1);

test("a failed target is tried again only after all others, in the order of their failures", async () => {
  const attempt = drain([fails, fails, fails]);
  for (const expected of [1, 2, 3, 1, 2, 3]) assert.deepEqual(await attempt(), [expected]);
});

test("a job whose restore never finishes does not hold up the node's other moves for ever", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const mover = new Mover({ own: () => testMember(2) });
  const report = mover.move({ running: Promise.withResolvers().promise }, { cause: "drain" });
  await nextTurn();
  t.mock.timers.tick(120_000);
  assert.equal((await report).reason, "its start or restore on n002 has not finished");
  assert.equal(mover.busy, false);
});

test("many idle nodes with another CPU do not hide a busier one with the same CPU", async () => {
  const attempt = drain([...upTo(12).map(() => newerCpu), fails]);
  assert.deepEqual(await attempt(), upTo(13));
  assert.deepEqual(await attempt(), [13]);
});

test("an attempt asks at most eight nodes, apart from those whose CPU it has just found to differ", async () => {
  assert.deepEqual(await drain(upTo(12).map(() => full))(), upTo(8));
  const attempt = drain(upTo(12).map(() => newerCpu));
  await attempt();
  assert.deepEqual(await attempt(), upTo(8));
});

test("CRIU's refusal of a CPU puts that node last, and does not prevent a later pre-dump", () => {
  const history = new TargetHistory();
  history.record(1, "cpu", true);
  assert.equal(history.hasFailed, false);
  history.record(2, undefined, true);
  assert.equal(history.hasFailed, true);
  assert.deepEqual(history.sorted([{ id: 1 }, { id: 2 }, { id: 3 }]), [{ id: 3 }, { id: 2 }, { id: 1 }]);
});
