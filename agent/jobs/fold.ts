import { foldNames } from "../../common/fold-names.ts";

/** What one node said. */
export type NodeOutput = { name: string; text: string };

const line = "---------------";

/**
 * Equal outputs once, below the names of all nodes that said it, in the order of the first of each. A single output needs no names. Nodes that said
 * nothing are not in it.
 */
export function foldOutputs(outputs: readonly NodeOutput[]): string {
  const groups = [...Map.groupBy(outputs, ({ text }) => text)].filter(([text]) => text !== "");
  return groups
    .map(([text, same]) => {
      const names = same.map(({ name }) => name);
      const count = names.length === 1 ? "" : ` (${names.length})`;
      return `${line}\n${foldNames(names)}${count}\n${line}\n${text}${text.endsWith("\n") ? "" : "\n"}`;
    })
    .join("");
}
