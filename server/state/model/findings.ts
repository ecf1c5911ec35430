import type { BootEvent } from "./boot-event.ts";
import type { ClusterNode } from "./node.ts";
import type { WhyResponse } from "./responses/boots.ts";
import type { StatusResponse } from "./responses/head.ts";
import type { PowerResult } from "./responses/power.ts";

/** Returns the power state of a node, or undefined if it is not known yet. */
export type PowerLookup = (node: ClusterNode) => Promise<PowerResult | undefined>;

/** The boot that `why` explains. */
export type LastBoot = {
  node: ClusterNode;
  bootId: number | undefined;
  events: readonly BootEvent[];
  /** Set by a caller that must not wait for a BMC. It replaces the request for the power state. */
  powerOf: PowerLookup | undefined;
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
  return {
    ...why,
    findings: [...why.findings, ...found],
    tryNext: [...new Set([...why.tryNext, ...tryNext])],
  };
}
