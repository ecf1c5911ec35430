import { clipped } from "../../../base/lib/limits.ts";
import { rackCheckSummary, uncheckedRows } from "../../../nodes/rack-check/summary.ts";
import type { Page } from "./page.ts";

const maxRows = 200;

export const rackCheckPage: Page = {
  path: "/rack-check",
  role: "viewer",
  section: "Nodes",
  view: async ({ useCases }) => {
    const report = useCases.rackCheck.latest();
    const data = report && {
      range: clipped(report.range, 100),
      atMs: report.atMs,
      summary: rackCheckSummary(report),
      kinds: report.kinds.slice(0, maxRows),
      findings: report.findings.slice(0, maxRows),
      more: Math.max(0, report.findings.length - maxRows),
      unchecked: uncheckedRows(report)
        .slice(0, maxRows)
        .map((row) => ({ ...row, nodes: clipped(row.nodes, 200) })),
    };
    return { template: "rack-check", title: "Rack check", data: { report: data } };
  },
};
