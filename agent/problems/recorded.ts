import { globSync } from "node:fs";
import { join } from "node:path";
import type { NodeProblem } from "../../common/contract.ts";
import { readText } from "../lib/files.ts";

/**
 * Reads the problems that other programs, such as the initrd, have recorded in the files of a directory. Each line has
 * a kind, a subject and a message, separated by tabs. Deleting a file clears its problems.
 */
export function recordedProblems(directory: string): NodeProblem[] {
  return globSync("*", { cwd: directory })
    .sort()
    .flatMap((name) => (readText(join(directory, name)) ?? "").split("\n"))
    .flatMap((line) => {
      const [kind = "", subject = "", ...message] = line.split("\t");
      return message.length === 0 ? [] : [{ kind, subject, message: message.join(" ") }];
    });
}
