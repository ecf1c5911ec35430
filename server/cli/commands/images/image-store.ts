import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { defaultConfigFile } from "../../../state/config/load.ts";
import { siteDefinitions } from "../../../nodes/image/find-definition.ts";
import { chooseConfigFile } from "../../config-file.ts";
import type { Run } from "../../run.ts";

const defaultStore = "/var/lib/provision/images";

/** Returns the configured image store, or the default one if there is no configuration file. */
export function imageStoreOf(run: Run): string {
  const explicit = run.options.config !== undefined;
  return explicit || existsSync(run.configFile()) ? run.config().imageStore : defaultStore;
}

/** Returns the directory of the site's image definitions. A running lab does not change it. */
export function siteDefinitionsOf({ options, context }: Run): string {
  const { file, lab } = chooseConfigFile(options.config, context.env["PROVISION_CONFIG"]);
  return siteDefinitions(lab ? defaultConfigFile : resolve(file));
}
