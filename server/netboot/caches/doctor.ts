import type { ComponentStatus } from "../../state/model/responses/head.ts";
import { type Check, ok, warn } from "../../state/model/check.ts";

/** Reports the running head's checks of the rack caches. A failed cache is only a warning, because its nodes boot from the head. */
export function cacheChecks({ components }: { components: readonly ComponentStatus[] }): Check[] {
  const caches = components.find(({ name }) => name === "caches");
  if (caches === undefined) return [];
  const detail = (caches.detail ?? "").replaceAll("; ", "\n");
  if (caches.state === "running") return [ok("rack caches", detail)];
  const fix = "run nginx with the output of provision cache config; empty a cache whose files differ";
  return [warn("rack caches", detail, fix)];
}
