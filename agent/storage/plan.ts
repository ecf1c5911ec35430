import type { StorageConfig, StorageRefusal } from "../../common/contract.ts";
import type { Observed } from "./observed.ts";
import type { Step } from "./steps.ts";

/** All that a decision is made from. */
export type Scene = {
  config: StorageConfig;
  observed: Observed;
  /** Of this run of the runner: 16 random hexadecimal digits. */
  generation: string;
  /** Disks may still be on their way: nothing is begun that would be otherwise with one more. */
  patient: boolean;
  /** Keys of steps that did not work in this run. */
  failed: ReadonlySet<string>;
};

/** `steps` can be done now; when they are, one looks and decides again. No steps: all is done that can be. */
export type Plan = {
  steps: Step[];
  refusals: StorageRefusal[];
  /** What would be waited for, in words. */
  missing: string[];
};

export function emptyPlan(): Plan {
  return { steps: [], refusals: [], missing: [] };
}

export function refuse(subject: string, reason: string): Plan {
  return { steps: [], refusals: [{ subject, reason }], missing: [] };
}

export function joinPlans(plans: readonly Plan[]): Plan {
  return {
    steps: plans.flatMap((plan) => plan.steps),
    refusals: plans.flatMap((plan) => plan.refusals),
    missing: plans.flatMap((plan) => plan.missing),
  };
}
