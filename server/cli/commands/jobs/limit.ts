import type { Command } from "commander";
import { mostGuestJobs } from "../../../model/job-rules.ts";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "limit how many jobs of others nodes run at once",
  description: `Sets the limit that the owner of nodes puts on others' jobs: each node runs so many at once at most. "none" takes the limit away: then a node runs as many as it finds room for. What a node's own users start on it does not count, and jobs that run there already may end.`,
  examples: [
    ["provision limit 'n[001-004]' 2", "two jobs of others on each, at most"],
    ["provision limit n001 none", "as many as it finds room for"],
  ],
};

/** `provision limit` */
export function addLimit(program: Command, context: CliContext): void {
  const command = define(program, "limit", text)
    .argument("<range>", "nodes to limit (provision help ranges)")
    .argument("<jobs>", `0 to ${mostGuestJobs}, or none`);
  actOnJobRules(command, text, context, {
    done: "limited",
    wouldBe: "would limit",
    change: (jobs) => ({ kind: "limit", limit: limitOf(jobs) }),
  });
}

function limitOf(jobs: string): number | null {
  if (jobs === "none") return null;
  if (/^\d{1,4}$/.test(jobs) && Number(jobs) <= mostGuestJobs) return Number(jobs);
  const wrong = `${JSON.stringify(jobs)} is not 0 to ${mostGuestJobs}, or none`;
  throw usageError("jobs", wrong, "provision help limit");
}
