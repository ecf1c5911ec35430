import type { Member } from "../../common/membership.ts";

/** A range names somebody who is not there, or is none. */
export class UnknownMembers extends Error {
  override name = "UnknownMembers";
}

/** No range of names is longer than a cluster may be. */
const mostNames = 65_536;

/**
 * Names of members, each once, in the order they are said: `n003`, `n[001-004,7]`, `@group`, `all`, with commas between. Throws UnknownMembers with
 * everybody who is not there.
 */
export function namesInRange(text: string, members: readonly Member[]): string[] {
  const known = new Map(members.map((member) => [member.name, member]));
  const names = new Set<string>();
  const missing: string[] = [];
  for (const item of itemsOf(text)) {
    const found = membersOf(item, members);
    if (found === undefined) {
      for (const name of namesOf(item)) {
        if (known.has(name)) names.add(name);
        else missing.push(name);
      }
    } else if (found.length === 0) missing.push(item);
    else for (const { name } of found) names.add(name);
  }
  if (missing.length > 0)
    throw new UnknownMembers(
      `there is no ${missing.slice(0, 5).join(", ")}${missing.length > 5 ? " and more" : ""}`,
    );
  if (names.size === 0) throw new UnknownMembers("no node is named");
  return [...names];
}

/** Nodes of a group or all; undefined: the item is names. */
function membersOf(item: string, members: readonly Member[]): Member[] | undefined {
  const nodes = members.filter(({ role }) => role === "node");
  if (item === "all" || item === "@all" || item === "@*") return nodes;
  return item.startsWith("@") ? nodes.filter(({ groups }) => groups.includes(item.slice(1))) : undefined;
}

/** Commas within brackets divide numbers. */
function itemsOf(text: string): string[] {
  const items: string[] = [""];
  let depth = 0;
  for (const letter of text) {
    if (letter === "[") depth += 1;
    if (letter === "]") depth -= 1;
    if (letter === "," && depth === 0) items.push("");
    else items[items.length - 1] += letter;
  }
  if (depth !== 0) throw new UnknownMembers(`"${text}" has a bracket without another`);
  return items.map((item) => item.trim()).filter((item) => item !== "");
}

function namesOf(item: string): string[] {
  const match = /^(?<before>[^[\]]*)\[(?<numbers>[^[\]]+)\](?<after>.*)$/.exec(item)?.groups;
  if (match === undefined) return [item];
  const { before = "", numbers = "", after = "" } = match;
  const rest = namesOf(after);
  const names = numbers
    .split(",")
    .flatMap((part) => numbersOf(part, item).flatMap((number) => rest.map((end) => before + number + end)));
  if (names.length > mostNames) throw new UnknownMembers(`"${item}" is too many`);
  return names;
}

/** `001-004`: as wide as the first is written. */
function numbersOf(part: string, item: string): string[] {
  const match = /^(?<first>\d{1,9})(?:-(?<last>\d{1,9}))?$/.exec(part.trim())?.groups;
  const first = match?.["first"];
  if (first === undefined) throw new UnknownMembers(`"${item}" is no range of names`);
  const count = Number(match?.["last"] ?? first) - Number(first) + 1;
  if (count < 1 || count > mostNames) throw new UnknownMembers(`"${item}" is no range of names`);
  return Array.from({ length: count }, (_, index) =>
    String(Number(first) + index).padStart(first.length, "0"),
  );
}
