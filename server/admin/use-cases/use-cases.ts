import { systemClock } from "../../base/lib/clock.ts";
import { overwriteCheck } from "../../state/inventory/overwrite-check.ts";
import { nodesOfRange } from "../../state/model/node-lookup.ts";
import { ActionUseCases } from "./actions.ts";
import { BackupUseCases } from "./backups.ts";
import { ClusterUseCases } from "./cluster.ts";
import { ConsoleUseCases } from "../../nodes/power/consoles.ts";
import type { UseCaseDeps } from "./deps.ts";
import { FastRebootUseCases } from "../../nodes/rollouts/fast-reboots.ts";
import { GroupUseCases } from "./groups.ts";
import { HeadUseCases } from "./heads.ts";
import { LoginUseCases } from "./logins.ts";
import { NodeReportUseCases } from "./node-reports.ts";
import { NodeUseCases } from "./nodes.ts";
import { createSnapshot } from "./snapshots.ts";
import { TokenUseCases } from "./tokens.ts";
import { SitePlanner } from "../site-plan/site-planner.ts";
import { merged } from "../../features/features.ts";
import { createOperations } from "./create-operations.ts";
import { createReports } from "./create-reports.ts";

/** Every use case of the head. They take and return typed values and know nothing of flags, HTTP or terminals. */
export type UseCases = ReturnType<typeof createUseCases>;

/**
 * Creates the use cases. Each declares the objects that it uses with a `Pick` of `UseCaseDeps`.
 * The result also has those of the optional features, but not in its type.
 */
export function createUseCases(deps: UseCaseDeps) {
  const { directory, history, hooks, power, powerTargets } = deps;
  const reports = createReports(deps);
  const operations = createOperations(deps, reports);
  const tokens = new TokenUseCases(deps);
  const nodes = new NodeUseCases(deps);
  const groups = new GroupUseCases(deps);
  const fastReboots = new FastRebootUseCases(deps, power, systemClock);
  const backups = new BackupUseCases(deps);
  const sitePlanner = new SitePlanner(deps);
  const ofFeatures = merged(hooks.map((each) => each.useCases?.({ ...operations, nodes, groups, backups })));
  const actions = new ActionUseCases({ ...operations, ...ofFeatures, history });
  return {
    ...reports,
    ...operations,
    ...ofFeatures,
    actions,
    nodes,
    groups,
    tokens,
    backups,
    fastReboots,
    sitePlanner,
    heads: new HeadUseCases(deps, actions),
    cluster: new ClusterUseCases({ ...deps, sitePlanner }),
    forms: {
      nodes: (range: string) => nodesOfRange(range, directory),
      overwriteCheck: () => overwriteCheck(directory),
    },
    logins: new LoginUseCases(reports.status, tokens),
    consoles: new ConsoleUseCases(deps, powerTargets),
    nodeReports: new NodeReportUseCases({ ...deps, fastReboots }),
    snapshots: { create: () => createSnapshot(deps) },
  };
}
