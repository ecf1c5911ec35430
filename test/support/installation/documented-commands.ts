import { readFileSync } from "node:fs";
import { join } from "node:path";

const read = (page: string): string => readFileSync(join(import.meta.dirname, "../../../docs", page), "utf8");

/** The delivery list that the tutorial imports. */
export const deliveryList = /^```csv\n([^]*?)\n```$/m.exec(read("tutorial.md"))?.[1] ?? "";

export const firstWalkThrough = "From a bare head to a first job";
export const mpiWalkThrough = "Run an MPI job with accounting";

/** Returns the code blocks of one language in a section of a page. */
export function documentedBlocks(page: string, heading: string, language: string): string[] {
  const section =
    read(page)
      .split(/^## /m)
      .find((each) => each.startsWith(`${heading}\n`)) ?? "";
  return [...section.matchAll(/^```(\w+)\n([^]*?)\n```$/gm)].flatMap(([, kind, block = ""]) =>
    kind === language ? [block] : [],
  );
}

/** Returns the shell commands in a section of docs/tutorial.md. A here-document belongs to its command. */
export function documentedCommands(heading: string): string[] {
  return documentedBlocks("tutorial.md", heading, "sh").flatMap(
    (block) => block.match(/^.*<<'EOF'\n[^]*?^EOF$|^.+$/gm) ?? [],
  );
}
