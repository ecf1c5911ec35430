/** The script that applies a node's limits for users. It exists only on nodes that have limits. */
export const limitsScript = "/usr/lib/provision/limits";

/** Holds `FileCleanup` as JSON. It exists only on nodes that remove the files of absent users. */
export const fileCleanupFile = "/usr/lib/provision/file-cleanup.json";

export type FileCleanup = { directories: readonly string[]; keepSeconds: number };
