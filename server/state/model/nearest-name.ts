/**
 * Returns the name closest to a misspelt one, or undefined if none is close. It prefers a name that differs only in zero padding or
 * case, and otherwise accepts an edit distance of up to a third of the length.
 */
export function nearestName(wanted: string, names: readonly string[]): string | undefined {
  const plain = withoutPadding(wanted);
  const padded = names.find((name) => withoutPadding(name) === plain);
  if (padded !== undefined) return padded;
  let nearest: string | undefined;
  let least = Math.max(1, Math.floor(wanted.length / 3)) + 1;
  for (const name of names.slice(0, mostCompared)) {
    if (Math.abs(name.length - wanted.length) >= least) continue;
    const edits = editDistance(wanted, name);
    if (edits < least) [least, nearest] = [edits, name];
  }
  return nearest;
}

/** Limits the comparisons so that computing a hint does not block the event loop. */
const mostCompared = 5000;

function withoutPadding(name: string): string {
  return name.toLowerCase().replaceAll(/(?<!\d)0+(?=\d)/g, "");
}

/** Returns the Levenshtein distance, computing one row of the table at a time. */
function editDistance(left: string, right: string): number {
  let row = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (let i = 1; i <= left.length; i += 1) {
    const next = [i];
    for (let j = 1; j <= right.length; j += 1) {
      const replaced = (row[j - 1] ?? 0) + (left[i - 1] === right[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[right.length] ?? 0;
}
