import { problemText } from "../../../common/contract.ts";
import type { Directory } from "../../state/model/directory.ts";
import { type FeatureFindings, withFindings } from "../../state/model/findings.ts";
import { failuresText, unhealthyText } from "../../state/model/health.ts";
import type { JobRulesTable } from "../../state/store/job-rules-table.ts";
import type { HealthDrains } from "./drains.ts";

type Deps = { directory: Directory; jobRules: JobRulesTable; healthDrains: HealthDrains };

/** Reports what the failed health checks of nodes mean for their work. */
export const healthFindings: FeatureFindings<Deps> = {
  why: (why, { node }, { jobRules, healthDrains }) => {
    const alarms = healthDrains
      .alarmsOf(node.id)
      .map((check) => `the health check ${check} fails on most nodes, so it drains none`);
    const { unhealthy } = jobRules.of(node.id);
    if (unhealthy === undefined) return withFindings(why, alarms);
    // The line about the drain replaces the problems that have the same text.
    const repeated = new Set(
      unhealthy.map(({ check, message }) => problemText({ kind: "check", subject: check, message })),
    );
    const findings = why.findings.filter((line) => !repeated.has(line));
    const summary = `${why.summary}; it ${unhealthyText(unhealthy)}`;
    return withFindings({ ...why, summary, findings }, [...alarms, `drained for ${failuresText(unhealthy)}`]);
  },
  status: ({ directory, jobRules }) => {
    const nodes = directory.nodes().filter(({ id }) => jobRules.of(id).unhealthy !== undefined);
    return nodes.length === 0 ? {} : { unhealthy: nodes.map(({ name }) => name) };
  },
};
