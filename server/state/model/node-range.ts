import { foldNames } from "../../../common/fold-names.ts";
import { evaluateRange, type Operand, RangeSyntaxError } from "../../../common/node-range.ts";
import { AppError } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { namesText } from "./names-text.ts";
import { bracketedRange, readHostName } from "./host-name.ts";
import { nearestName } from "./nearest-name.ts";

/** The inventory names that a range is resolved against, in inventory order. */
export type RangeLookup = {
  hasNode: (name: string) => boolean;
  /** Returns the names of the group's nodes, or undefined if the group does not exist. */
  group: (name: string) => readonly string[] | undefined;
  all: () => readonly string[];
  /** Returns all group names, which are used to suggest a correction for a misspelt one. */
  groupNames?: () => readonly string[];
};

type Unknown = { nodes: Set<string>; groups: Set<string> };

/**
 * Returns the names in a range, each once, in the order of first mention. Throws AppError "invalid" for a malformed
 * range and "not-found" for nodes and groups that do not exist, all of them in one error.
 */
export function expandRange(text: string, lookup: RangeLookup): readonly string[] {
  const unknown: Unknown = { nodes: new Set(), groups: new Set() };
  let selections = 0;
  const counted = (selected: readonly string[]): readonly string[] => {
    selections += selected.length;
    if (selections <= limits.rangeSelections) return selected;
    throw new AppError(
      "invalid",
      `the range ${exceedsLimit(limits.rangeSelections, "selected names")}, counting repetitions`,
    );
  };
  const names = evaluate(text, (operand) => namesOf(operand, lookup, { unknown, counted }));
  if (unknown.nodes.size > 0 || unknown.groups.size > 0) throw notFound(unknown, lookup);
  return names;
}

/**
 * Expands a range into names for new nodes. Brackets, `!` and `&` are allowed; groups and `all` are rejected because they
 * select existing nodes. Names are converted to lower case and lose their domain.
 */
export function expandNewNames(text: string): readonly string[] {
  const written = evaluate(text, (operand) => {
    if (operand.kind === "names") return operand.names;
    throw new AppError(
      "invalid",
      `${operand.text} selects existing nodes and cannot be used to name new ones`,
      {
        faults: [{ path: ["range"], message: `${operand.text} cannot name new nodes` }],
        hint: "list the new names, for example n[001-014]",
      },
    );
  });
  const readings = written.map(readHostName);
  const wrong = written.filter((_, index) => (readings[index]?.value ?? "all") === "all");
  if (wrong.length > 0) {
    const suggestion =
      wrong.length === 1 ? /; did you mean.*/.exec(readHostName(wrong.join()).error ?? "") : null;
    throw invalidNames(
      `not a valid host name: ${namesText(wrong)}${suggestion?.[0] ?? ""}`,
      "use up to 63 letters, digits and hyphens, with no hyphen at either end",
    );
  }
  const names = readings.flatMap(({ value }) => value ?? []);
  if (new Set(names).size < names.length)
    throw invalidNames(
      `${text} has names that differ only in case or domain`,
      "give each node its own host name",
    );
  return names;
}

/** Counts the node names in a range without expanding it. Names excluded with `!` also count. Returns 0 for a malformed range. */
export function countNames(text: string): number {
  let count = 0;
  try {
    evaluateRange(text, (operand) => {
      if (operand.kind === "names") count += operand.count;
      return [];
    });
  } catch (error) {
    if (!(error instanceof RangeSyntaxError)) throw error;
  }
  return count;
}

function invalidNames(message: string, hint: string): AppError {
  return new AppError("invalid", message, { faults: [{ path: ["range"], message }], hint });
}

/** Evaluates a range, and reports a syntax error as an AppError. */
function evaluate(text: string, resolve: (operand: Operand) => readonly string[]): string[] {
  try {
    return evaluateRange(text, resolve);
  } catch (error) {
    if (!(error instanceof RangeSyntaxError)) throw error;
    throw new AppError("invalid", error.message, {
      faults: [{ path: ["range"], message: error.excerpt }],
      hint: "provision help ranges",
    });
  }
}

function namesOf(
  operand: Operand,
  lookup: RangeLookup,
  { unknown, counted }: { unknown: Unknown; counted: (names: readonly string[]) => readonly string[] },
): readonly string[] {
  switch (operand.kind) {
    case "all": {
      return counted(lookup.all());
    }
    case "names": {
      for (const name of operand.names) if (!lookup.hasNode(name)) unknown.nodes.add(name);
      return operand.names;
    }
    case "groups": {
      return operand.names.flatMap((name) => {
        const members = lookup.group(name);
        if (members === undefined) unknown.groups.add(name);
        return counted(members ?? []);
      });
    }
  }
}

function notFound(unknown: Unknown, lookup: RangeLookup): AppError {
  const parts: string[] = [];
  if (unknown.nodes.size > 0) parts.push(`no such node: ${namesText([...unknown.nodes])}`);
  if (unknown.groups.size > 0) parts.push(`no such group: ${foldNames(unknown.groups, "@")}`);
  const hint = nodeHint(unknown, lookup) ?? groupHint(unknown, lookup);
  return new AppError("not-found", parts.join("; "), hint === undefined ? {} : { hint });
}

function nodeHint(unknown: Unknown, lookup: RangeLookup): string | undefined {
  const [first] = unknown.nodes;
  if (first === undefined) return undefined;
  // Suggest brackets for xCAT's notation (`n001-n004`). The parser cannot detect that notation, because it is also a valid host name.
  const bracketed = bracketedRange(first);
  if (bracketed !== undefined) return `${bracketed} (ranges are written with brackets)`;
  if (lookup.group(first) !== undefined) return `@${first} (groups are written with @)`;
  const near = nearestName(first, lookup.all());
  return near === undefined ? undefined : `${near} (the closest existing name)`;
}

function groupHint(unknown: Unknown, lookup: RangeLookup): string | undefined {
  const [first] = unknown.groups;
  if (first === undefined) return undefined;
  const near = nearestName(first, lookup.groupNames?.() ?? []);
  return near === undefined ? undefined : `@${near} (the closest existing name)`;
}
