import { naturalOrder } from "./natural-order.ts";

/** A family of names: the texts between the numbers, and for each number the values it takes, as written. */
type Family = { texts: readonly string[]; numbers: readonly (readonly string[])[] };

/**
 * Folds names into a range such as `n[001-014,020]`; the inverse of `evaluateRange`. Each name appears once,
 * in natural order. `prefix` goes before every item (`@` for groups).
 */
export function foldNames(names: Iterable<string>, prefix = ""): string {
  const families = new Map<string, Family[]>();
  for (const name of new Set(names)) {
    const { key, family } = split(name);
    const list = families.get(key);
    if (list === undefined) families.set(key, [family]);
    else list.push(family);
  }
  const items = [...families.values()].flatMap((family) => mergeAxes(family).map(format));
  return items
    .sort(naturalOrder)
    .map((item) => prefix + item)
    .join(",");
}

/** Digits longer than this are text: they would not survive as a number. */
const maxDigits = 15;

function split(name: string): { key: string; family: Family } {
  const texts: string[] = [""];
  const numbers: string[][] = [];
  for (const piece of name.match(/\d+|\D+/g) ?? []) {
    const isNumber = /^\d/.test(piece) && piece.length <= maxDigits;
    if (isNumber) {
      numbers.push([piece]);
      texts.push("");
    } else texts[texts.length - 1] += piece;
  }
  return { key: JSON.stringify(texts), family: { texts, numbers } };
}

/** Joins families that differ in one number only, last number first, so that r1n1…r2n4 ends as r[1-2]n[1-4]. */
function mergeAxes(families: readonly Family[]): readonly Family[] {
  let merged = families;
  const axes = families[0]?.numbers.length ?? 0;
  for (let axis = axes - 1; axis >= 0; axis -= 1) {
    const groups = Map.groupBy(merged, ({ numbers }) =>
      JSON.stringify(numbers.map((values, index) => (index === axis ? [] : values.toSorted()))),
    );
    merged = [...groups.values()].map((group) => joinOn(axis, group));
  }
  return merged;
}

function joinOn(axis: number, group: readonly Family[]): Family {
  const values = group.flatMap((family) => family.numbers[axis] ?? []);
  const [first] = group;
  if (first === undefined) throw new Error("internal error: empty group of names");
  return { texts: first.texts, numbers: first.numbers.with(axis, values) };
}

function format({ texts, numbers }: Family): string {
  return texts.map((text, index) => text + formatNumbers(numbers[index] ?? [])).join("");
}

function formatNumbers(values: readonly string[]): string {
  const [first] = values;
  if (values.length <= 1) return first ?? "";
  const left = new Set(values.toSorted((a, b) => Number(a) - Number(b) || a.length - b.length));
  const parts: string[] = [];
  for (const from of left) {
    let to = from;
    // A run begins at `from`, and keeps its padding; each member is taken out, so that it is in one run only.
    for (let next = successor(from, to); left.has(next); next = successor(from, to)) {
      left.delete(next);
      to = next;
    }
    parts.push(from === to ? from : `${from}-${to}`);
  }
  return `[${parts.join(",")}]`;
}

function successor(from: string, value: string): string {
  const width = from.startsWith("0") ? from.length : 1;
  return String(Number(value) + 1).padStart(width, "0");
}

/** Folds the names of objects, such as nodes. */
export function namesOf(objects: readonly { name: string }[]): string {
  return foldNames(objects.map(({ name }) => name));
}
