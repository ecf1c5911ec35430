import { existsSync } from "node:fs";
import type { Run } from "../../run.ts";

const defaultStore = "/var/lib/provision/images";

/** Returns the configured image store, or the default one if there is no configuration file. */
export function imageStoreOf(run: Run): string {
  const explicit = run.options.config !== undefined;
  return explicit || existsSync(run.configFile()) ? run.config().imageStore : defaultStore;
}
