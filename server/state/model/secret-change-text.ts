import { namesText } from "./names-text.ts";
import type { PlanResponse } from "./responses/changes.ts";

/** Returns a warning for each secret that a plan would lose or publish. */
export function secretWarnings({ secrets = [] }: Pick<PlanResponse, "secrets">): string[] {
  return secrets.map(({ path, change, owners }) => {
    const effects = {
      removed: `would be removed${path.startsWith("/") ? "; a cluster file keeps it with the entry {secret: true}" : ""}`,
      replaced: "would get an earlier value",
      published: "would no longer be secret; set secret to true, or to false if all users may read it",
    };
    return `the secret ${path} of ${namesText(owners)} ${effects[change]}`;
  });
}
