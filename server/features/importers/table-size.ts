import { AppError } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { filledCells, type Row } from "./table-cells.ts";

/**
 * Returns a test for the rows to keep, which must be called for each row in order. A spreadsheet with formatted columns has a million
 * empty rows. One of each run is kept, because it separates the blocks of a table. The test throws an AppError at the first row beyond the limit.
 */
export function rowFilter(file: string): (row: Pick<Row, "cells">) => boolean {
  let filled = 0;
  let followsEmpty = false;
  return (row) => {
    const isEmpty = filledCells(row).length === 0;
    if (!isEmpty && (filled += 1) > limits.tableRows)
      throw new AppError("invalid", `${file} ${exceedsLimit(limits.tableRows, "rows")}`);
    const isKept = !(isEmpty && followsEmpty);
    followsEmpty = isEmpty;
    return isKept;
  };
}
