import { type ComponentFamily, countersOf } from "../../state/model/metrics.ts";

const recovery = countersOf(/^recovery$/);

export const recoveryFamilies: readonly ComponentFamily[] = [
  recovery(
    "provision_recovery_attempts_total",
    "Attempts to recover a silent node through its BMC.",
    /^attempts$/,
  ),
  recovery(
    "provision_recovery_failures_total",
    "Attempts in which the request to the BMC failed.",
    /^failures$/,
  ),
  recovery(
    "provision_recovery_nodes",
    "Silent nodes on which the head has given up, or for which it holds back a power cycle.",
    /^nodes\.(?<state>.+)/,
  ),
];
