/** Created on first use: it loads ICU data that an idle agent does not need. */
let collator: Intl.Collator | undefined;

/** Orders names as people count: n2 before n10. */
export function naturalOrder(left: string, right: string): number {
  collator ??= new Intl.Collator("en", { numeric: true });
  return collator.compare(left, right);
}
