import { join } from "node:path";
import type { Config } from "../../../server/state/config/config.ts";
import { parseConfig } from "../../../server/state/config/load.ts";

/** Returns the configuration of a head whose files all lie in `directory`. `extra` is more YAML. */
export function configIn(directory: string, extra = ""): Config {
  const text = `interface: eth9
address: 10.9.0.1
subnet: 10.9.0.0/24
pool: 10.9.0.200-10.9.0.250
socket: ${join(directory, "api.sock")}
stateDirectory: ${directory}
imageStore: ${join(directory, "images")}
sharedDirectory: ${join(directory, "shared")}
${extra}`;
  // A backup copies the directory of the configuration file, which for a relative name would be the checkout.
  return parseConfig(text, join(directory, "etc/provision.yaml"));
}
