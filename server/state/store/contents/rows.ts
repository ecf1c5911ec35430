// No statement here deletes a content. The triggers of migration 0029 do that when its last entry leaves the history.
import { type Kysely, sql } from "kysely";
import { inBatches, mapInSlices, pacer } from "../../../base/lib/slices.ts";
import { insertInto, onConflict, type Write } from "../statements.ts";
import type { Tables } from "../tables.ts";
import { digestOf, type Packer } from "./pack.ts";

const saveContent = `${insertInto("contents", ["id", "digest", "value"])} ${onConflict("digest", ["value"])}`;

/** Reads the parts from the stored list, so that the log of two heads need not repeat them. A missing part fails the statement. */
const addParts = `insert into content_parts (list_id, content_id)
  select list.id, (select id from contents where digest = file.value ->> '$.content.digest')
  from contents list, json_each(list.value) file
  where list.digest = ? and file.value ->> '$.content.digest' is not null on conflict do nothing`;

export const addHistoryContent = `insert into history_contents (change, content_id)
  values (?, (select id from contents where digest = ?))`;

/** A content can have over 1 MiB, and a query blocks the event loop. */
export const contentsAtOnce = 16;

/** Yields the digest and the JSON of each of these contents that is stored and matches its digest. */
export async function* storedValues(
  db: Kysely<Tables>,
  digests: readonly string[],
): AsyncGenerator<[digest: string, json: string]> {
  const pause = pacer();
  for (const batch of inBatches(digests, contentsAtOnce)) {
    const query = db.selectFrom("contents").select(["digest", "value"]).where("digest", "in", batch);
    for (const { digest, value } of await query.execute()) {
      if (typeof value === "string" && digestOf(value) === digest) yield [digest, value];
      await pause();
    }
    await pause();
  }
}

/**
 * Returns the writes that store the contents which the database lacks. They must run before the rows that refer to them, and no entry
 * may leave the history in between. `inUse` has the contents of the values that are replaced.
 */
export async function writesOfContents(db: Kysely<Tables>, packer: Packer, inUse?: Packer): Promise<Write[]> {
  const wanted = new Map([...packer.contents, ...(inUse?.contents ?? [])]);
  const intact = await presentAmong(db, [...(inUse?.contents.keys() ?? [])]);
  // The others are verified, because the head may not have read them since they were written. A damaged one is then replaced.
  const others = [...wanted.keys()].filter((digest) => !intact.has(digest));
  for await (const [digest] of storedValues(db, others)) intact.add(digest);
  const lacking = [...wanted.values()].filter(({ digest }) => !intact.has(digest));
  return [
    {
      sql: saveContent,
      rows: await mapInSlices(lacking, ({ digest, value }) => [idOf(digest), digest, JSON.stringify(value)]),
    },
    { sql: addParts, rows: lacking.filter(({ parts }) => parts.length > 0).map(({ digest }) => [digest]) },
  ];
}

/**
 * Returns the short key that the tables of references use. It derives from the digest, so a lost content gets its references back when it
 * is stored again. Two contents with the same 52 bits would fail the change, and lose nothing.
 */
function idOf(digest: string): number {
  return Number.parseInt(digest.slice(0, 13), 16);
}

async function presentAmong(db: Kysely<Tables>, digests: readonly string[]): Promise<Set<string>> {
  const present = new Set<string>();
  const pause = pacer();
  for (const batch of inBatches(digests, 1000)) {
    const { rows } = await sql<{ digest: string }>`
      select digest from contents where digest in (select value from json_each(${JSON.stringify(batch)}))`.execute(
      db,
    );
    for (const { digest } of rows) present.add(digest);
    await pause();
  }
  return present;
}
