import { z } from "zod";
import type { ValidationError } from "../../base/lib/errors.ts";
import { furtherNetwork } from "./network-keys.ts";
import { configSchema } from "./schema.ts";

// A stored configuration keeps opening when a key is removed or renamed. The head does not rewrite the administrator's file,
// so it migrates the parsed value, and `doctor` names each key that can go.

/** Top-level keys that no longer exist, each with what applies instead. */
const removedKeys: Readonly<Record<string, string>> = {
  liveUpdates: "running nodes always get changed files",
  requireTls: "nodes always use TLS",
};

/** Gives the YAML reader the types of former keys whose values still count, so that a name such as 007 stays text. */
export const storedConfigSchema = configSchema.extend({
  networks: z.array(furtherNetwork.extend({ wire: z.string() })),
});

/** Returns a parsed configuration with only today's keys, and a note on each former key that it had. */
export function migrateConfig(stored: unknown): { value: unknown; notes: ValidationError[] } {
  if (!isMapping(stored)) return { value: stored, notes: [] };
  const value = { ...stored };
  const notes: ValidationError[] = [];
  for (const [key, instead] of Object.entries(removedKeys)) {
    if (!Object.hasOwn(value, key)) continue;
    delete value[key];
    notes.push({ path: [key], message: `has no effect and can be removed, because ${instead}` });
  }
  if (Array.isArray(value["networks"])) {
    value["networks"] = value["networks"].map((network: unknown, index) => {
      if (!isMapping(network) || !Object.hasOwn(network, "wire")) return network;
      const { wire, sharedNetwork = wire, ...others } = network;
      // Two different names are ambiguous, so the former key stays and is rejected.
      if (sharedNetwork !== wire) return network;
      notes.push({ path: ["networks", String(index), "wire"], message: "is now called sharedNetwork" });
      return { ...others, sharedNetwork };
    });
  }
  return { value, notes };
}

/** Returns true if the file turns the access check on itself, so that the check also applied while it was off by default. */
export function statesAccessCheck(stored: unknown): boolean {
  return isMapping(stored) && isMapping(stored["accounts"]) && stored["accounts"]["checkAccess"] === true;
}

function isMapping(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
