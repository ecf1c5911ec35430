/** The part of the health checks that the head and the agent share. */

/** The file with a node's `healthChecks` setting, as JSON. It exists only if the node has that setting. */
export const healthChecksFile = "/etc/provision/health-checks.json";

/** One entry of the `healthChecks` setting. An entry with a command is a site check. */
export type CheckSettings = {
  readonly command?: string;
  readonly intervalSeconds?: number;
  readonly timeoutSeconds?: number;
  readonly limit?: number;
  readonly enabled?: boolean;
  readonly drain?: boolean;
  readonly beforeJobs?: boolean;
};

export type HealthChecks = Readonly<Record<string, CheckSettings>>;

/** These checks compare a node with its last good boot. */
export const hardwareChecks = ["memory", "cpus", "gpus", "links"] as const;

export const builtInChecks = [...hardwareChecks, "mounts", "arrays", "disk-space", "clock"] as const;

/**
 * This name turns off the reading of SMART data, which drains no node. It is not among `builtInChecks`, because a site may already
 * have its own check of that name.
 */
export const smartCheck = "smart";

/**
 * The default `limit` of the checks that have one: the percentage of memory that may be missing, the percentage of a file system that
 * may be in use, and the seconds by which the clock may differ from the head's. One module out of 48 is 2% of the memory.
 */
export const defaultLimits = { memory: 1.5, "disk-space": 95, clock: 30 } as const;

export const siteCheckDefaults = { intervalSeconds: 60, timeoutSeconds: 30 } as const;

/** The problems of all site checks must fit into a report, with room for others (`problemLimits`). */
export const maxSiteChecks = 16;

export function isOneOf(checks: readonly string[], name: string): boolean {
  return checks.includes(name);
}

/** Returns the settings of one check. A check may have a name such as `constructor`. */
export function settingsOfCheck(checks: HealthChecks | undefined, name: string): CheckSettings {
  return (checks !== undefined && Object.hasOwn(checks, name) ? checks[name] : undefined) ?? {};
}

/** Returns true if a node with these settings has the check. */
export function isEnabled(checks: HealthChecks | undefined, name: string): boolean {
  const { enabled = true, command } = settingsOfCheck(checks, name);
  return enabled && (command !== undefined || isOneOf(builtInChecks, name));
}

export function limitOf(checks: HealthChecks | undefined, name: keyof typeof defaultLimits): number {
  return settingsOfCheck(checks, name).limit ?? defaultLimits[name];
}
