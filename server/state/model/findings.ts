import type { BootEvent } from "./boot-event.ts";
import type { ClusterNode } from "./node.ts";
import type { Problem } from "./problem.ts";
import type { WhyResponse } from "./responses/boots.ts";
import type { StatusResponse } from "./responses/head.ts";
import type { PowerResult } from "./responses/power.ts";

/** The boot that `why` explains. `powerState` asks the node's BMC, and returns undefined if the node has none. */
export type LastBoot = {
  node: ClusterNode;
  bootId: number | undefined;
  events: readonly BootEvent[];
  powerState: () => Promise<PowerResult | undefined>;
  /** Returns the problems of the node's BMC. `withLog` adds the recent errors in its event log. */
  bmcProblems: (withLog: boolean) => Promise<Problem[]>;
  nowMs: number;
};

/** A feature reports its findings about nodes through these functions. `Deps` are the objects of the head that it reads. */
export type FeatureFindings<Deps = unknown> = {
  /** Extends the diagnosis of a node. */
  why?: (why: WhyResponse, boot: LastBoot, deps: Deps) => WhyResponse | Promise<WhyResponse>;
  /** Returns why the feature has refused the node's current boot. The dashboard lists such a node as failed. */
  refusal?: (node: ClusterNode, deps: Deps) => string | undefined;
  /** Returns the feature's fields of `status`. */
  status?: (deps: Deps) => Partial<StatusResponse>;
};

/** Appends findings and next steps to a diagnosis. It skips those that are undefined. */
export function withFindings(
  why: WhyResponse,
  findings: readonly (string | undefined)[],
  tryNext: readonly string[] = [],
): WhyResponse {
  const found = findings.filter((finding) => finding !== undefined);
  return { ...why, findings: [...why.findings, ...found], tryNext: [...why.tryNext, ...tryNext] };
}
