import { foldNames } from "../../common/fold-names.ts";

/** Folding more irregular names than this would hold up the event loop. */
const foldedAtOnce = 5000;

/** Folds names into a range for a message. For a very long list, it shows the first names and the number of the others. */
export function namesText(names: readonly string[], most: number = foldedAtOnce): string {
  if (names.length <= most) return foldNames(names);
  return `${foldNames(names.slice(0, most))} and ${names.length - most} more`;
}
