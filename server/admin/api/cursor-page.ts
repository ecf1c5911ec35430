import { z } from "zod";

/** A page of a log, newest first. An offset would shift as the log grows, so pages are addressed by item number. */
export type CursorPage<Item> = { items: readonly Item[]; nextBefore?: number };

export function cursorPageSchema<Item>(item: z.ZodType<Item>): z.ZodType<CursorPage<Item>> {
  return z.strictObject({
    items: z.array(item),
    nextBefore: z
      .int()
      .exactOptional()
      .describe("Pass it as `before` for the next page. Absent on the last page."),
  });
}

/** Returns the first `limit` items as a page. Pass one item more than `limit` if there is one. */
export function cursorPage<Item>(
  newestFirst: readonly Item[],
  limit: number,
  numberOf: (item: Item) => number,
): CursorPage<Item> {
  const items = newestFirst.slice(0, limit);
  const last = items.at(-1);
  return last === undefined || newestFirst.length <= limit
    ? { items }
    : { items, nextBefore: numberOf(last) };
}
