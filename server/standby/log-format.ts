// The log is a stream of JSON lines that is cut into entries, so that a change of any size fits into etcd's requests.
// The first byte of an entry is 1 if the entry starts a batch, and 0 if it continues one.
import { inBatches } from "../base/lib/slices.ts";
import type { Lease } from "../state/model/node.ts";
import type { Write } from "../state/store/statements.ts";
import { valueBytes } from "./keys.ts";

export type Change = { number: number; writes: readonly Write[] } | { leases: readonly Lease[] };

/** The statements of a write take effect at the `commit` line that follows them. */
type Line = Write | { commit: number } | { leases: readonly Lease[] };

/** Limits the time that one line takes to encode. */
const rowsPerLine = 500;

const newline = 0x0a;

function* linesOf(change: Change): Generator<Line> {
  if ("leases" in change) return yield change;
  for (const { sql, rows } of change.writes)
    for (const some of inBatches(rows, rowsPerLine)) yield { sql, rows: some };
  yield { commit: change.number };
}

/** Yields the entries of one batch. */
export function* encodeBatch(changes: readonly Change[]): Generator<Buffer> {
  let parts: Buffer[] = [Buffer.of(1)];
  let bytes = 0;
  for (const change of changes) {
    for (const line of linesOf(change)) {
      let rest = Buffer.from(`${JSON.stringify(line)}\n`);
      while (bytes + rest.length > valueBytes) {
        yield Buffer.concat([...parts, rest.subarray(0, valueBytes - bytes)]);
        rest = rest.subarray(valueBytes - bytes);
        parts = [Buffer.of(0)];
        bytes = 0;
      }
      parts.push(rest);
      bytes += rest.length;
    }
  }
  yield Buffer.concat(parts);
}

/** Reassembles changes from consecutive entries. */
export class LogDecoder {
  #partialLine: Buffer[] = [];
  #writes: Write[] = [];

  /** Yields the changes that the entry completes. */
  *decode(entry: Buffer): Generator<Change> {
    if (entry[0] === 1) {
      // Any remaining entries belong to a change that a deposed head did not finish, and never acknowledged.
      this.#partialLine = [];
      this.#writes = [];
    }
    let start = 1;
    for (let end = entry.indexOf(newline); end !== -1; end = entry.indexOf(newline, start)) {
      const text = Buffer.concat([...this.#partialLine.splice(0), entry.subarray(start, end)]).toString();
      start = end + 1;
      const line = JSON.parse(text) as Line;
      if ("sql" in line) this.#writes.push(line);
      else yield "commit" in line ? { number: line.commit, writes: this.#writes.splice(0) } : line;
    }
    this.#partialLine.push(entry.subarray(start));
  }
}
