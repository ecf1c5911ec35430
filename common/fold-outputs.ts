import { foldNames } from "./fold-names.ts";

type NodeOutput = { name: string; text: string };

const line = "---------------";

/**
 * Returns each different output once, below the names of the nodes that printed it, as `clush -b` does. Nodes without output
 * are left out.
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
