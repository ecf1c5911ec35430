import { readFileSync } from "node:fs";
import { join } from "node:path";
import { readTranscript } from "../manual/transcript.ts";

const read = (page: string): string => readFileSync(join(import.meta.dirname, "../../../docs", page), "utf8");

/** The MAC addresses of the tutorial's n001 and n002. */
export const tutorialMacs = /add-node .*--mac (\S+)/.exec(read("tutorial.md"))?.[1]?.split(",") ?? [];

export const firstWalkThrough = "From a bare head to a first job";
export const mpiWalkThrough = "Run an MPI job with accounting";

function codeBlocks(page: string, heading: string): RegExpExecArray[] {
  const section =
    read(page)
      .split(/^## /m)
      .find((each) => each.startsWith(`${heading}\n`)) ?? "";
  return [...section.matchAll(/^```(\w+)\n([^]*?)\n```$/gm)];
}

/** Returns the code blocks of one language in a section of a page. */
export function documentedBlocks(page: string, heading: string, language: string): string[] {
  return codeBlocks(page, heading).flatMap(([, kind, block = ""]) => (kind === language ? [block] : []));
}

/** Returns the commands of the `sh` and `console` blocks in a section of docs/tutorial.md. A here-document belongs to its command. */
export function documentedCommands(heading: string): string[] {
  return codeBlocks("tutorial.md", heading).flatMap(([whole, kind, block = ""]) =>
    kind === "sh"
      ? (block.match(/^.*<<'EOF'\n[^]*?^EOF$|^.+$/gm) ?? [])
      : readTranscript(whole).flatMap((step) => ("text" in step ? [step.text] : [])),
  );
}
