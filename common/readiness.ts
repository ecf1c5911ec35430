/** The part of a node's readiness for work that the head and the agent share. */

/** The agent creates this file in /run/provision when the node may take work. It stays until the node shuts down. */
export const readyFileName = "ready";

/** This empty file exists on a node if the head's configuration has `health.drain`. */
export const healthDrainFile = "/etc/provision/health-drain";

/** The waits that have no time limit: for a required mount, and for a health check. */
export type UnlimitedWait = "mount" | "check" | "unknown";

/** The longest text, in characters, with which a node describes what it waits for. */
export const waitTextLimit = 2000;
