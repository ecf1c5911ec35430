import { test } from "node:test";
import { timeLimit } from "../support/general/time-limit.ts";
import { runJobCampaign, type Step } from "../support/jobs-campaign/campaign.ts";

/** This seed selects the users, the machines and the flags of the jobs. */
const seed = 1;

const steps: Step[] = [
  "compete for cores",
  "submit jobs",
  "submit a list",
  "restart an agent",
  "submit jobs",
  "kill an agent",
  "kill jobs",
  "work without the head",
  "submit jobs",
  "cut a node's power",
];

const slowSteps: Step[] = [
  "submit without an agent",
  "lose messages",
  "fill /run",
  "stall an agent",
  "leave background work",
  "lose a node twice, a minute apart",
];

test("no job starves, no reservation is exceeded, and every record is true", timeLimit(900), (t) =>
  runJobCampaign(t, seed, [...steps, ...slowSteps]),
);
