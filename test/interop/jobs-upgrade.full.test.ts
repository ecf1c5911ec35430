// A site of the previous release gets this checkout's head, and then a node boots the new agent. The campaign's judge reads all records.
import { join } from "node:path";
import { test } from "node:test";
import { testSeed } from "../support/general/seed.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { runJudged, runSteps } from "../support/jobs-campaign/campaign.ts";
import { cutPower, loseMessage, noteFault, occupy } from "../support/jobs-campaign/faults.ts";
import {
  finishAll,
  plainOrder,
  type Scene,
  waitForGates,
  waitForRecords,
} from "../support/jobs-campaign/scene.ts";
import { createSite, headName } from "../support/jobs-campaign/site.ts";
import type { Order } from "../support/jobs-campaign/work.ts";
import { checkOut, previousRelease } from "../support/releases/release-checkout.ts";

/** Submits an attached and a detached job with each of these fields. */
async function submitBothKinds(scene: Scene, ...orders: Partial<Order>[]) {
  const jobs = [];
  for (const order of orders)
    for (const isDetached of [true, false])
      jobs.push(await scene.work.submit({ ...plainOrder(scene), ...order, isDetached }));
  await waitForRecords(scene);
  return jobs;
}

/** Leaves jobs running and waiting on n1, from the head, from another node, and at home. */
async function fillQueue(scene: Scene): Promise<void> {
  const [n1] = scene.site.machines;
  const fromEverywhere = [headName, "n1", "n2"].map((home) => ({ home, nodes: n1.name }));
  await occupy(scene, n1);
  await waitForGates(scene, await submitBothKinds(scene, ...fromEverywhere));
  await submitBothKinds(scene, ...fromEverywhere.map((order) => ({ ...order, cores: n1.cores })));
}

/** Sends jobs that fail and jobs that time out from one machine to another. */
async function failBetween(scene: Scene, home: string, nodes: string): Promise<void> {
  await submitBothKinds(scene, { home, nodes, ending: "exited 3" }, { home, nodes, ending: "timeout" });
}

async function upgrade(scene: Scene): Promise<void> {
  const { site, work, log } = scene;
  const [n1] = site.machines;
  await fillQueue(scene);
  await work.submit({ ...plainOrder(scene), home: headName, nodes: "all", isDetached: true, tasks: 3 });

  log("THE HEAD IS UPGRADED, AND ITS OLD AGENT KEEPS THE JOBS");
  await site.upgradeHead();
  await site.connected();
  await failBetween(scene, headName, "n2");
  await runSteps(scene, ["finish jobs"]);

  log("A NEW AGENT FINDS THE OLD ONE'S LEDGER AND WAITING JOBS");
  await submitBothKinds(scene, { home: headName, nodes: n1.name, cores: n1.cores });
  await noteFault(scene, "agent", headName);
  await site.killHeadAgent();
  await site.connected();
  await finishAll(scene);

  log("THE NEW AGENT SENDS JOBS TO OLD NODES");
  await failBetween(scene, headName, "n1");
  await loseMessage(scene, {
    target: n1,
    home: headName,
    isDetached: true,
    lost: "confirmation",
    endsMeanwhile: true,
  });

  log("ONE NODE BOOTS THE NEW AGENT");
  await cutPower(scene, n1);
  await fillQueue(scene);
  await failBetween(scene, "n1", "n2");
  await failBetween(scene, "n2", "n1");
  await runSteps(scene, ["kill jobs", "submit jobs", "submit a list", "kill jobs"]);
}

test("waiting and running jobs go through an upgrade, and each runs once", timeLimit(900), async (t) => {
  const checkout = temporaryDirectory(t);
  await checkOut(previousRelease.commit, checkout);
  await runJudged(t, await createSite(t, join(checkout, "scripts/provision")), testSeed, upgrade);
});
