// Slurm ends the jobs of a partition that disappears, so the configuration keeps a partition until it is empty.
import { isDefaultsName, type Pairs, parseConf } from "./conf-syntax.ts";

/**
 * Neither state accepts new jobs, and running jobs go on. With `INACTIVE`, queued jobs do not start. A site's partition needs that,
 * because its nodes and limits went with its line.
 */
export type RetiredState = "DRAIN" | "INACTIVE";

/** `conf` is a whole slurm.conf, and `site` has the site's part of it. */
type Configuration = { conf: string; site: { conf: string } };

/** Returns the line of each partition, by its name. */
export function partitionsIn(conf: string): Map<string, Pairs> {
  return new Map(
    parseConf(conf).records.flatMap((pairs) => {
      const name = pairs.get("partitionname");
      return name === undefined || isDefaultsName(name) ? [] : [[name, pairs] as const];
    }),
  );
}

/** Returns the state in which the next configuration keeps each partition of this one, unless it defines that partition. */
export function statesOnRetirement({ conf, site }: Configuration): Map<string, RetiredState> {
  const ofSite = partitionsIn(site.conf);
  return new Map(
    [...partitionsIn(conf)].map(([name, pairs]) => [
      name,
      ofSite.has(name) || pairs.get("state") === "INACTIVE" ? "INACTIVE" : "DRAIN",
    ]),
  );
}

/** Returns the partitions that a configuration has only for their remaining jobs. */
export function retiredPartitions({ conf, site }: Configuration): string[] {
  const ofSite = partitionsIn(site.conf);
  return [...partitionsIn(conf)].flatMap(([name, pairs]) =>
    !ofSite.has(name) && pairs.has("state") ? name : [],
  );
}
