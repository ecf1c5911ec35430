import { formatBytes } from "../../../../common/sizes.ts";
import type { ImageChangeResponse } from "../../../state/model/responses/images.ts";
import type { Run } from "../../run.ts";

/** Prints the changes to the image store, one per line, and the space freed. Handles --dry-run and --json. */
export function reportImageChange(run: Run, heading: string, answer: ImageChangeResponse): void {
  const { terminal } = run;
  if (run.options.json === true) {
    run.json(answer);
    return;
  }
  const { lines, changed, freedBytes, dryRun } = answer;
  const prefix = dryRun && changed.length > 0 ? `would ${heading}: ` : "";
  for (const line of lines) terminal.out(`${prefix}${line}`);
  if (freedBytes > 0) terminal.out(`${dryRun ? "would free" : "freed"} ${formatBytes(freedBytes)}`);
  if (lines.length === 0) terminal.out("nothing to remove");
}
