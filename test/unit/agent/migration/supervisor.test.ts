import assert from "node:assert/strict";
import { test } from "node:test";
import type { Context } from "../../../../agent/migration/context.ts";
import type { HostedJob } from "../../../../agent/migration/hosted-job.ts";
import type { Mover, MoveRequest } from "../../../../agent/migration/mover.ts";
import { Supervisor } from "../../../../agent/migration/supervisor.ts";
import { ownArchitecture } from "../../../../common/architecture.ts";
import type { Member } from "../../../../common/membership.ts";
import { testMember } from "../../../support/peer-pair.ts";
import { until } from "../../../support/until.ts";

/** n001 has four runnable tasks, n002 one and n003 none; n004 is idle but drained. Every move is refused. */
function supervise(drained: boolean, third: Partial<Member> = {}) {
  const members = [
    testMember(1, { drained }),
    testMember(2),
    testMember(3, third),
    testMember(4, { drained: true }),
  ];
  const machine = { cores: 1, speed: 100, memoryTotalMiB: 4096, memoryAvailableMiB: 4000, servingLoad: 0 };
  const loads = [400, 100, 0, 0].map((runnable, index) => ({
    id: index + 1,
    runnable,
    state: "alive",
    ageMs: 0,
    jobsGuest: 0,
    ...machine,
  }));
  const context = {
    own: () => members[0],
    allMembers: () => members,
    ownLoad: () => loads[0],
    someLoads: () => loads.slice(1),
    say: assert.fail,
  };
  const requests: MoveRequest[] = [];
  const move: Mover["move"] = async (_job, request) => {
    requests.push(request);
    return { moved: false, reason: "refused", attempted: false };
  };
  const job = {
    description: { id: "n001:m000001", startedAtMs: Date.now() - 60_000 },
    get history() {
      return { cpuSeconds: performance.now() / 4000 };
    },
    place: {},
    guest: false,
    restsUntilMs: 0,
    ended: new Promise(() => undefined),
  };
  const supervisor = new Supervisor(context as unknown as Context, { busy: false, move } as Mover);
  supervisor.add(job as unknown as HostedJob);
  return { supervisor, requests };
}

test("an overloaded node offers a busy job to the open nodes, least loaded first", async () => {
  const { requests } = supervise(false);
  await until("a move is requested", () => requests.length > 0);
  assert.deepEqual([requests[0]?.cause, requests[0]?.targets?.map(({ id }) => id)], ["balance", [3, 2]]);
});

test("a drain waits for a job submitted on the node only until an attempt to move it has failed", async () => {
  const { supervisor, requests } = supervise(true);
  assert.equal(supervisor.evacuating, 1);
  await until("the drain stops waiting", () => supervisor.evacuating === 0);
  assert.equal(requests[0]?.cause, "drain");
});

test("a job is not offered to a node of another architecture", async () => {
  const { requests } = supervise(false, { architecture: ownArchitecture === "amd64" ? "arm64" : "amd64" });
  await until("a move is requested", () => requests.length > 0);
  assert.deepEqual(
    requests[0]?.targets?.map(({ id }) => id),
    [2],
  );
});
