import { filterInSteps, inSlices } from "../../base/lib/steps.ts";
import type { RackNode, RackUseCases } from "../use-cases/rack.ts";
import { withoutQuotations } from "../use-cases/redaction.ts";
import type { Values } from "./text.ts";

/**
 * Returns the nodes that match the fields `range`, `group` and `issue`. A word that is not the name of a node is searched for in names,
 * IP addresses and MAC addresses. @throws AppError if the range or the group is invalid
 */
export async function filterNodes(
  nodes: readonly RackNode[],
  values: Values,
  rack: RackUseCases,
): Promise<readonly RackNode[]> {
  const [range, group, issue] = [values("range"), values("group"), values("issue")];
  const within = (text: string): ((node: RackNode) => boolean) => {
    const names = new Set(rack.namesIn(text));
    return ({ name }) => names.has(name);
  };
  const word = range.toLowerCase();
  const isSearch = /^[\w.:-]+$/.test(range) && range !== "all" && !nodes.some(({ name }) => name === range);
  const isFound = ({ name, ip, macs }: RackNode): boolean =>
    name.includes(word) ||
    ip.includes(word) ||
    (word.includes(":") && macs.some((mac) => mac.includes(word)));
  const tests = [
    ...(range === "" ? [] : [isSearch ? isFound : within(range)]),
    ...(group === "" ? [] : [within(`@${group}`)]),
    ...(issue === ""
      ? []
      : [(node: RackNode) => issuesOf(node).some((each) => issueFilter(each).startsWith(issue))]),
  ];
  return tests.length === 0
    ? nodes
    : inSlices(filterInSteps(nodes, (node) => tests.every((test) => test(node))));
}

/** Returns the nodes in the state that the field `state` names, or all if it is empty. */
export function inState(nodes: readonly RackNode[], values: Values): readonly RackNode[] {
  const wanted = values("state");
  return wanted === "" ? nodes : nodes.filter(({ state }) => state === wanted);
}

/** Returns the value of the field `issue` for a text. A link would otherwise show a viewer a quotation, and the filter would confirm a guess. */
export function issueFilter(text: string): string {
  return withoutQuotations(text, { role: "viewer" }).slice(0, 150);
}

/** Returns the texts of a node's problems and reminders. */
export function issuesOf({ problems, reminders }: RackNode): string[] {
  return [...problems.map(({ text }) => text), ...reminders];
}
