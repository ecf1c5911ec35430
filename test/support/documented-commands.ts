import { readFileSync } from "node:fs";
import { join } from "node:path";

export const mpiWalkThrough = "From a bare head to an MPI job with accounting";

/** Returns the shell commands in a section of docs/install.md. A here-document belongs to its command. */
export function documentedCommands(heading: string): string[] {
  const manual = readFileSync(join(import.meta.dirname, "../../docs/install.md"), "utf8");
  const section = manual.split(/^## /m).find((each) => each.startsWith(`${heading}\n`)) ?? "";
  return [...section.matchAll(/^```sh\n([^]*?)\n```$/gm)].flatMap(
    ([, block = ""]) => block.match(/^.*<<'EOF'\n[^]*?^EOF$|^.+$/gm) ?? [],
  );
}
