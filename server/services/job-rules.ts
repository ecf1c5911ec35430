import type { OpenCore } from "../core.ts";
import { systemClock } from "../lib/clock.ts";
import type { ChangeAnswer } from "../model/change-requests.ts";
import {
  changedRules,
  changeText,
  checkChange,
  type JobRulesRequest,
  type JobStandingsAnswer,
  nodeJobs,
  type NodeJobsAnswer,
} from "../model/job-rules.ts";
import type { ClusterNode } from "../model/node.ts";
import { nodesOfRange } from "../model/node-lookup.ts";

type Parts = Pick<OpenCore, "directory" | "tracker" | "jobRules">;

/** Drains, reboots, blocks and limits nodes, and takes that back. On the disk when it resolves. @throws AppError, and nothing is changed */
export async function setJobRules(
  { directory, tracker, jobRules }: Parts,
  { range, change, dryRun = false }: JobRulesRequest,
  by: string,
): Promise<ChangeAnswer> {
  checkChange(change);
  // An order for a node that is away would lie in wait for it.
  const { nodes = [], away = [] } = Object.groupBy(nodesOfRange(range, directory), (node) => {
    const isOrdered = jobRules.of(node.id).rebooting !== undefined;
    return change.kind !== "reboot" || isOrdered || tracker.stateOf(node).phase === "up" ? "nodes" : "away";
  });
  const said = { atMs: systemClock.nowMs(), by };
  const ids = nodes.map(({ id }) => id);
  const changed = await jobRules.change(ids, (rules) => changedRules(rules, change, said), { dryRun });
  if (!dryRun) for (const node of nodes) if (changed.has(node.id)) tracker.forgetJobs(node);
  const names = (wanted: boolean): string[] =>
    nodes.filter(({ id }) => changed.has(id) === wanted).map(({ name }) => name);
  const text = changeText(change);
  return {
    dryRun,
    changed: names(true),
    unchanged: names(false),
    failed: away.map(({ name }) => ({ name, message: "not up, so it cannot be told: switch it off and on" })),
    lines: names(true).map((name) => `${name}: ${text}`),
  };
}

export function jobStandings(core: Parts, running: boolean, range: string): JobStandingsAnswer {
  const nodes = nodesOfRange(range, core.directory);
  return {
    running,
    nodes: nodes.map((node) => {
      const { phase, bootId } = core.tracker.stateOf(node);
      return {
        name: node.name,
        phase,
        ...(bootId === undefined ? {} : { bootId }),
        ...jobsOfNode(core, node),
      };
    }),
  };
}

export function jobsOfNode(
  { tracker, jobRules }: Pick<Parts, "tracker" | "jobRules">,
  node: ClusterNode,
): NodeJobsAnswer {
  return nodeJobs(jobRules.of(node.id), tracker.stateOf(node).phase, tracker.jobsOf(node));
}
