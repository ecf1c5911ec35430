import { pacer } from "../../base/lib/slices.ts";

/** Queries are read in pages of this size to save memory, because a table can have 100,000 rows. */
export const rowsPerPage = 5000;

type Query<Row> = { limit: (rows: number) => { execute: () => Promise<Row[]> } };

/**
 * Yields the rows of a query in pages, so that the head can handle packets between pages. `queryAfter(last)` must select the rows that come
 * after the value `last` of the unique column `key`, sorted by that column.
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
