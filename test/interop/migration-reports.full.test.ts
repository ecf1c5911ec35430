import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { type CampaignRack, startCampaignRack } from "../support/migration-campaign/rack.ts";
import { reports } from "../support/migration-campaign/reports.ts";
import { runPlainly, startJob } from "../support/migration-campaign/run.ts";
import { inputOf } from "../support/migration-campaign/workload.ts";
import { seededRandom } from "../support/general/seed.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

let rack: CampaignRack;

before(async () => {
  rack = await startCampaignRack("/");
}, timeLimit(900));

after(() => rack.dispose());

describe("a program from a public bug report gives its result, or stays and says why", timeLimit(900), () => {
  for (const report of reports)
    it(report.name, async () => {
      const input = inputOf(report, seededRandom());
      const expected = await runPlainly(rack, report, input);
      const job = await startJob(rack, report, input, { node: "n002", canBeBusy: false });
      await until("the program is ready", () => job.output.stdout.startsWith("ready\n"));
      const reasons: string[] = [];
      for (const node of ["n003", "n001"]) {
        await until("the job waits", rack.isQuiet);
        reasons.push((await rack.migrate(job.id, node)) ?? "moved");
      }
      assert.deepEqual(await job.finish(), expected);
      for (const reason of reasons) assert.match(reason, report.stays ?? /^moved$/);
    });
});
