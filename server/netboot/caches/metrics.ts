import { type ComponentFamily, countersOf } from "../../state/model/metrics.ts";

export const cacheFamilies: readonly ComponentFamily[] = [
  countersOf(/^caches$/)(
    "provision_rack_cache_up",
    "1 if a rack cache passes the head's checks, otherwise 0.",
    /^up\.(?<cache>.+)/,
  ),
];
