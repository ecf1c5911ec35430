import { readFileSync } from "node:fs";
import { join } from "node:path";

const manual = readFileSync(join(import.meta.dirname, "../../docs/tutorial.md"), "utf8");

/** The delivery list that the tutorial imports. */
export const deliveryList = /^```csv\n([^]*?)\n```$/m.exec(manual)?.[1] ?? "";

export const firstWalkThrough = "From a bare head to a first job";
export const mpiWalkThrough = "Run an MPI job with accounting";

/** Returns the shell commands in a section of docs/tutorial.md. A here-document belongs to its command. */
export function documentedCommands(heading: string): string[] {
  const section = manual.split(/^## /m).find((each) => each.startsWith(`${heading}\n`)) ?? "";
  return [...section.matchAll(/^```sh\n([^]*?)\n```$/gm)].flatMap(
    ([, block = ""]) => block.match(/^.*<<'EOF'\n[^]*?^EOF$|^.+$/gm) ?? [],
  );
}
