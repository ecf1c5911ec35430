import type { Config } from "../../state/config/config.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";

/** A node's settings for power cycles and crash drains, with the defaults filled in. */
export type Policy = {
  powerCycle: boolean;
  silentMs: number;
  bootMs: number;
  attempts: number;
  maxSilent: number;
  maxTogether: number;
  drain: boolean;
  crashes: number;
  crashWindowMs: number;
  stableMs: number;
};

export function policyOf(node: ClusterNode, directory: Directory, defaults: Config["recovery"]): Policy {
  const {
    powerCycle = defaults.powerCycle,
    silentSeconds = 600,
    bootSeconds = 900,
    attempts = 3,
    maxSilent = 3,
    maxTogether = 1,
    drain = defaults.drain,
    crashes = 3,
    crashWindowSeconds = 3600,
    stableSeconds = 3600,
  } = effectiveSettings(node, directory).recovery ?? {};
  return {
    powerCycle,
    silentMs: silentSeconds * 1000,
    bootMs: bootSeconds * 1000,
    attempts,
    maxSilent,
    maxTogether,
    drain,
    crashes,
    crashWindowMs: crashWindowSeconds * 1000,
    stableMs: stableSeconds * 1000,
  };
}
