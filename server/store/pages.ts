import { pacer } from "../lib/steps.ts";

/** Reading 100,000 rows at once would take more memory than the objects that are built from them. */
export const rowsPerPage = 5000;

type Query<Row> = { limit: (rows: number) => { execute: () => Promise<Row[]> } };

/**
 * Yields the rows of a query in pages, and lets the head handle packets between them. `queryAfter` selects the rows that follow
 * a value of the unique column `key`, in the order of that column.
 */
export async function* pagesOf<Key extends string, Row extends Record<Key, number>>(
  key: Key,
  queryAfter: (last: number) => Query<Row>,
  { start = 0, size = rowsPerPage } = {},
): AsyncGenerator<Row[]> {
  const pause = pacer();
  for (let last = start; ; await pause()) {
    const rows = await queryAfter(last).limit(size).execute();
    yield rows;
    const lastRow = rows.at(-1);
    if (lastRow === undefined || rows.length < size) return;
    last = lastRow[key];
  }
}
