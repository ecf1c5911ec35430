import type { Command } from "commander";
import { mostGuestJobs } from "../../../state/model/job-rules.ts";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "limit the number of remote jobs per node",
  description: `Sets the maximum number of remote jobs (jobs submitted on other nodes) that each node runs at the same time. Jobs submitted on the node itself do not count. Jobs that are already running are allowed to finish.

"none" removes the limit: the node then accepts as many jobs as it has capacity for.`,
  examples: [
    ["provision limit 'n[001-004]' 2", "allow at most two remote jobs on each node"],
    ["provision limit n001 none", "remove the limit"],
  ],
};

/** `provision limit` */
export function addLimit(program: Command, context: CliContext): void {
  const command = define(program, "limit", text)
    .argument("<range>", "nodes to limit (see provision help ranges)")
    .argument("<jobs>", `maximum number of remote jobs, 0 to ${mostGuestJobs}, or "none"`);
  actOnJobRules(command, text, context, {
    done: "limited",
    wouldBe: "would limit",
    change: (jobs) => ({ kind: "limit", limit: limitOf(jobs) }),
  });
}

function limitOf(jobs: string): number | null {
  if (jobs === "none") return null;
  if (/^\d{1,4}$/.test(jobs) && Number(jobs) <= mostGuestJobs) return Number(jobs);
  const wrong = `expected a number from 0 to ${mostGuestJobs} or "none", found ${JSON.stringify(jobs)}`;
  throw usageError("jobs", wrong, "provision help limit");
}
