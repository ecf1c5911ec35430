import assert from "node:assert/strict";
import { test } from "node:test";
import { openSite, runConvergence, thisCheckout } from "../support/nodes/convergence.ts";
import { checkOut, previousRelease } from "../support/releases/release-checkout.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

test(
  "agents of the previous release and of this one end with the files and members of a fresh boot, before and after the head's upgrade",
  timeLimit(900),
  async (t) => {
    const old = temporaryDirectory(t);
    await checkOut(previousRelease.commit, old);
    const agents = [thisCheckout, old, thisCheckout, old];
    await runConvergence(t, { head: old, agents, size: 200, users: 100, steps: 28 });
  },
);

test(
  "an agent that is too old keeps its files, is one problem, and gets the order to reboot",
  timeLimit(900),
  async (t) => {
    const old = temporaryDirectory(t);
    await checkOut("b2dd1c63", old);
    const site = await openSite(t, { head: old, agents: [old], size: 2, users: 1 });
    await site.assertConverged();
    const { tracker } = site.head().core;
    const fetched = { file: "overlay", bytes: 1, durationMs: 1, via: "http", atMs: Date.now() };
    await until("the node is up", () => tracker.stateOf(site.head().node("n1")).phase === "up");
    tracker.record({ kind: "overlay", ...tracker.subjectOf(site.head().node("n1")), ...fetched });
    const [{ agent }] = site.nodes;
    const files = agent.updater.report();

    await site.restartHead(thisCheckout);
    const { core, node, run } = site.head();
    agent.responses.length = 0;
    await run("set-group", "compute", "--setting", "files./etc/motd.content=changed");
    await core.liveUpdates.reported(node("n1"), files);
    await core.liveUpdates.secretFilesOf(node("n1"));
    await until("further reports", () => agent.responses.length > 5);
    assert.ok(agent.responses.every(({ updates }) => updates === undefined));
    assert.deepEqual(agent.updater.report(), files);
    await until(
      "the node knows that it is blocked",
      () => agent.members.current?.members[1]?.guests === false,
    );
    const problems = core.useCases.problems.ofNode(node("n1"), Date.now());
    assert.deepEqual(
      problems.map(({ kind, remedy }) => [kind, remedy]),
      [["old-agent", "provision reboot n1"]],
    );

    await core.useCases.jobRules.change({ range: "n1", change: { kind: "reboot", now: false } }, "ada");
    await until("the order", () => agent.responses.at(-1)?.reboot === "drained");
  },
);
