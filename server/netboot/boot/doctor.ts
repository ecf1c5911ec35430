import type { Config } from "../../state/config/config.ts";
import { type Check, warn } from "../../state/model/check.ts";

/** Recommends small initrds to a configuration from an earlier release. One that has switched them off gets no warning. */
export function initrdChecks({ config: { smallInitrds, file } }: { config: Config }): Check[] {
  if (smallInitrds !== undefined) return [];
  const fix = `set smallInitrds to true in ${file} and restart the head, or set it to false to keep this behaviour`;
  return [warn("small initrds", "every boot downloads the drivers and the microcode for all hardware", fix)];
}
