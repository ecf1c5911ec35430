import { parsePlacedYaml, type PlacedYaml } from "../../base/lib/placed-yaml.ts";
import { storedConfigSchema } from "./migrations.ts";

/** Parses the YAML of a configuration. A section may be repeated, so that a script can append `nfs: { backend: none }` to what `init` wrote. */
export function parseConfigYaml(text: string, file: string): PlacedYaml {
  return parsePlacedYaml(text, file, { joinSections: true, schema: storedConfigSchema });
}
