import type { Member } from "../../../common/membership.ts";
import { evaluateRange, type OperandResolver, RangeSyntaxError } from "../../../common/node-range.ts";
import { matchesWildcard } from "../../../common/wildcards.ts";

/** A range is malformed, selects no member, or names one that is unknown or down. */
export class MemberRangeError extends Error {
  override name = "MemberRangeError";
}

/** Number of missing names that an error lists. */
const maxListed = 5;

/** Each name with a wildcard is compared with every member, and the agent must keep responding meanwhile. */
const maxMasks = 1000;

/**
 * Returns the names of the live members in a range. `all`, groups and wildcards select live nodes only. A member that is down may
 * be excluded (`all,!n005`) but not selected by name.
 * @throws MemberRangeError
 */
export function namesInRange(text: string, live: readonly Member[], all: readonly Member[]): string[] {
  const known = new Set(all.map(({ name }) => name));
  const missing = new Set<string>();
  let masks = 0;
  const names = evaluate(text, (operand, role) => {
    if (operand.kind === "selector")
      throw new MemberRangeError(
        `only the head can evaluate ${operand.text}; get the names with: provision list-nodes --names '${operand.text}'`,
      );
    if (operand.kind === "names" && !operand.hasWildcard) {
      for (const name of operand.names) if (!known.has(name)) missing.add(name);
      return operand.names;
    }
    const nodes = (role === "select" ? live : all).filter((member) => member.role === "node");
    if (operand.kind === "all") {
      if (nodes.length === 0) missing.add(operand.text);
      return nodes.map(({ name }) => name);
    }
    if (operand.hasWildcard && (masks += operand.count) > maxMasks)
      throw new MemberRangeError(`more than ${maxMasks} names with wildcards in one range`);
    const isGroup = operand.kind === "groups";
    return operand.names.flatMap((mask) => {
      const members = nodes.filter(({ name, groups }) =>
        (isGroup ? groups : [name]).some((each) => matchesWildcard(mask, each)),
      );
      if (members.length === 0) missing.add(isGroup ? `@${mask}` : mask);
      return members.map(({ name }) => name);
    });
  });
  const liveNames = new Set(live.map(({ name }) => name));
  if (missing.size > 0) throw new MemberRangeError(`no available node matches ${listOf([...missing])}`);
  const down = names.filter((name) => !liveNames.has(name));
  if (down.length > 0) throw downError(down);
  if (names.length === 0) throw new MemberRangeError("the node range selects no nodes");
  return names;
}

export function downError(names: readonly string[]): MemberRangeError {
  return new MemberRangeError(`${listOf(names)} ${names.length === 1 ? "is" : "are"} down or unreachable`);
}

function listOf(names: readonly string[]): string {
  return `${names.slice(0, maxListed).join(", ")}${names.length > maxListed ? " and more" : ""}`;
}

function evaluate(text: string, resolve: OperandResolver): string[] {
  try {
    return evaluateRange(text, resolve, { lenient: true, blanks: true, searches: true });
  } catch (error) {
    throw error instanceof RangeSyntaxError ? new MemberRangeError(error.message, { cause: error }) : error;
  }
}
