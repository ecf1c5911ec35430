import type { Member } from "../../common/membership.ts";
import { evaluateRange, type OperandResolver, RangeSyntaxError } from "../../common/node-range.ts";

/** A range is malformed, selects no member, or names one that is unknown or down. */
export class MemberRangeError extends Error {
  override name = "MemberRangeError";
}

/** Number of missing names that an error lists. */
const maxListed = 5;

/**
 * Returns the names of the live members in a range. `all` and groups select live nodes only. A member that is down may
 * be excluded (`all,!n005`) but not selected by name.
 * @throws MemberRangeError
 */
export function namesInRange(text: string, live: readonly Member[], all: readonly Member[]): string[] {
  const known = new Set(all.map(({ name }) => name));
  const missing = new Set<string>();
  const names = evaluate(text, (operand, role) => {
    if (operand.kind === "names") {
      for (const name of operand.names) if (!known.has(name)) missing.add(name);
      return operand.names;
    }
    const nodes = (role === "select" ? live : all).filter((member) => member.role === "node");
    if (operand.kind === "all") {
      if (nodes.length === 0) missing.add(operand.text);
      return nodes.map(({ name }) => name);
    }
    return operand.names.flatMap((group) => {
      const members = nodes.filter(({ groups }) => groups.includes(group));
      if (members.length === 0) missing.add(`@${group}`);
      return members.map(({ name }) => name);
    });
  });
  const liveNames = new Set(live.map(({ name }) => name));
  if (missing.size > 0) throw new MemberRangeError(`no available node matches ${listOf([...missing])}`);
  const down = names.filter((name) => !liveNames.has(name));
  if (down.length > 0)
    throw new MemberRangeError(`${listOf(down)} ${down.length === 1 ? "is" : "are"} down or unreachable`);
  if (names.length === 0) throw new MemberRangeError("the node range selects no nodes");
  return names;
}

function listOf(names: readonly string[]): string {
  return `${names.slice(0, maxListed).join(", ")}${names.length > maxListed ? " and more" : ""}`;
}

function evaluate(text: string, resolve: OperandResolver): string[] {
  try {
    return evaluateRange(text, resolve, { lenient: true });
  } catch (error) {
    throw error instanceof RangeSyntaxError ? new MemberRangeError(error.message, { cause: error }) : error;
  }
}
