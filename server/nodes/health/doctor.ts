import { namesText } from "../../state/model/names-text.ts";
import type { Config } from "../../state/config/config.ts";
import type { StatusResponse } from "../../state/model/responses/head.ts";
import { type Check, warn } from "../../state/model/check.ts";

type Facts = { config: Config; status?: Pick<StatusResponse, "unhealthy"> };

/** Warns about the nodes' health checks. `status` is absent if the database cannot be read. */
export function healthWarnings({ config: { health, file }, status }: Facts): Check[] {
  const checks: Check[] = [];
  if (status?.unhealthy !== undefined) {
    const detail = `drained for a failed health check: ${namesText(status.unhealthy)}`;
    checks.push(warn("unhealthy nodes", detail, `provision why ${status.unhealthy[0]}`));
  }
  if (!health.drain) {
    const fix = `set health.drain to true in ${file}, then restart the head`;
    checks.push(warn("health checks", "a node that fails a built-in check still takes work", fix));
  }
  if (health.drain && !health.allowDegradedBonds) {
    const fix = `set health.allowDegradedBonds to true in ${file}, then restart the head`;
    checks.push(warn("degraded bonds", "a node that loses a standby link of a bond is drained", fix));
  }
  return checks;
}
