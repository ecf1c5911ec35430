// A group's files are part of its row, so each small change would send megabytes to the standby and the witness, for the row and again for
// the history. A statement therefore takes the unchanged pieces of a long text from the database. It is plain SQL, which every release repeats.
import { sql as query } from "kysely";
import type { Steps } from "../../base/lib/steps.ts";
import type { Database } from "./database.ts";
import type { SqlValue, Write } from "./statements.ts";

/** The tables with long JSON texts. */
const columns = {
  groups: { key: "name", text: "settings" },
  nodes: { key: "id", text: "settings" },
  site_files: { key: "path", text: "value" },
} as const;

type Table = keyof typeof columns;

export type StoredText = { table: Table; key: SqlValue; bytes: Buffer };

/** A piece is new text, or a range of a stored text. SQL counts from 1. */
type Piece = string | [table: Table, key: SqlValue, first: number, length: number];

const longBytes = 16 * 1024;

/** These two limit the work, because each text is searched for each piece, and SQLite reads a whole text for each piece. */
const [maxTexts, maxPieces] = [8, 64];

const probeBytes = 64;

const storedText = Object.entries(columns)
  .map(
    ([table, { key, text }]) =>
      `when '${table}' then (select cast(stored.${text} as blob) from ${table} stored where stored.${key} = piece.value ->> 1)`,
  )
  .join(" ");

/** The expression that replaces a parameter. Its own parameter is the JSON list of the pieces. */
const joinedPieces =
  "(select group_concat(iif(piece.type = 'text', piece.value, " +
  `substr(case piece.value ->> 0 ${storedText} end, piece.value ->> 2, piece.value ->> 3)), '' order by piece.key) from json_each(?) piece)`;

/** Returns the long texts of these rows. */
export async function readLongTexts(
  { db }: Database,
  table: Table,
  keys: readonly SqlValue[],
): Promise<StoredText[]> {
  const [key, text] = [query.ref(columns[table].key), query.ref(columns[table].text)];
  const { rows } = await query<{ key: SqlValue; text: string }>`
    select ${key} as key, ${text} as text from ${query.table(table)}
    where ${key} in (select value from json_each(${JSON.stringify(keys)})) and octet_length(${text}) >= ${longBytes}
    order by octet_length(${text}) desc limit ${maxTexts}`.execute(db);
  return rows.map((row) => ({ table, key: row.key, bytes: Buffer.from(row.text) }));
}

/**
 * Returns writes with the same effect, in which the rows with a long text come last and refer to stored texts.
 * `textsFor` must return only texts that no earlier statement changes.
 */
export function* referToStored(
  write: Write,
  textsFor: (row: readonly SqlValue[]) => readonly StoredText[],
): Steps<Write[]> {
  const unchanged: (readonly SqlValue[])[] = [];
  const referring: Write[] = [];
  for (const row of write.rows) {
    const at = row.findLastIndex((value) => typeof value === "string" && value.length >= longBytes);
    const texts = at === -1 ? [] : textsFor(row);
    if (texts.length === 0) unchanged.push(row);
    else {
      const text = Buffer.from(String(row[at]));
      const pieces = JSON.stringify(yield* piecesOf(text, texts));
      let parameter = 0;
      const sql = write.sql.replaceAll("?", () => (parameter++ === at ? joinedPieces : "?"));
      referring.push({ sql, rows: [row.with(at, pieces)], joinedBytes: text.length });
    }
  }
  return [{ sql: write.sql, rows: unchanged }, ...referring];
}

function* piecesOf(text: Buffer, texts: readonly StoredText[]): Steps<Piece[]> {
  const step = Math.ceil(text.length / maxPieces);
  const pieces: Piece[] = [];
  /** The search continues at the end of each text's last piece, because repetitive content also occurs earlier. */
  const ends = new Map<StoredText, number>();
  let done = 0;
  for (let at = 0; at < text.length; at = Math.max(done, at + step)) {
    for (const stored of texts) {
      yield;
      const { table, key, bytes } = stored;
      const probe = text.subarray(at, at + probeBytes);
      const later = bytes.indexOf(probe, ends.get(stored));
      const found = later === -1 ? bytes.indexOf(probe) : later;
      if (found === -1) continue;
      const shift = found - at;
      let [start, end] = [at, at];
      while (start > done && text[start - 1] === bytes[start - 1 + shift]) start -= 1;
      while (end < text.length && text[end] === bytes[end + shift]) end += 1;
      while (isInsideCharacter(text, start)) start += 1;
      while (isInsideCharacter(text, end)) end -= 1;
      if (end - start < step) continue;
      pieces.push(text.toString("utf8", done, start), [table, key, start + shift + 1, end - start]);
      ends.set(stored, end + shift);
      done = end;
      break;
    }
  }
  return [...pieces, text.toString("utf8", done)];
}

function isInsideCharacter(utf8: Buffer, at: number): boolean {
  return ((utf8[at] ?? 0) & 0xc0) === 0x80;
}
