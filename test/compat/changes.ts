/** What has changed on purpose since the latest release. CHANGELOG.md gives users the upgrade step of each entry. */
import type { Json } from "./fixtures.ts";

/** Matches the commands and flags that no longer exist, as `differences` names them. */
export const removedNames =
  /^\.provision (?:cache-config|show-rollout|accept-hardware|enrol-tpm|lab mend|lab add\.flags\.--stranger): is missing/;

/** The new result of a step, by the description of the step. */
export const newResults = new Map<string, Json>([]);
