import { appendFileSync, globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { PlanResponse } from "../../server/state/model/responses/changes.ts";
import { prepareHead } from "./head.ts";
import type { Bench, Measurements } from "./measuring.ts";
import { siteNodes, siteText, writeSiteTemplates } from "./templated-site.ts";

const goalSeconds = 5;

/** Measures `plan` on a running head, for a site that is new, and for a variable or templates that change on all of its nodes. */
export async function measureTemplatedPlan(
  { workplace }: Bench,
  measurements: Measurements,
  rounds: number,
): Promise<void> {
  const site = workplace.scratch("site");
  writeSiteTemplates(join(site, "templates"));
  const head = await prepareHead(workplace, 0);
  const file = join(site, "cluster.yaml");
  const plan = async (what: string, revision: number): Promise<void> => {
    workplace.say(`scale, templates, plan of ${what}`);
    writeFileSync(file, siteText(revision));
    const startedMs = performance.now();
    const { nodes, reboots } = JSON.parse(await head.provision("plan", site, "--json")) as PlanResponse;
    const seconds = (performance.now() - startedMs) / 1000;
    if (nodes.length + reboots.length !== siteNodes) throw new Error("the plan does not cover all nodes");
    measurements.addWithGoal(`2,000 nodes with 20 templates, plan of ${what}`, "s", seconds, goalSeconds);
  };
  const running = await head.start();
  try {
    for (let round = 1; round <= rounds; round += 1) await plan("a new site", 0);
    await head.provision("apply", site, "--yes");
    for (let round = 1; round <= rounds; round += 1) await plan("a changed variable", round);
    for (const template of globSync(join(site, "templates/*"))) appendFileSync(template, "changed\n");
    for (let round = 1; round <= rounds; round += 1) await plan("changed templates", 0);
  } finally {
    await running.stop();
  }
}
