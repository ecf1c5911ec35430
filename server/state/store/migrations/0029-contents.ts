import { CompiledQuery, type Kysely, sql } from "kysely";
import type { Migration } from "kysely/migration";
import { orUndefined } from "../../../base/lib/errors.ts";
import type { Settings } from "../../model/settings/settings.ts";
import type { StoredEntry } from "../../model/site-files.ts";
import { Packer } from "../contents/pack.ts";
import { addHistoryContent, writesOfContents } from "../contents/rows.ts";
import { type Before, beforeText, packBefore, parseBefore } from "../history-text.ts";
import type { Write } from "../statements.ts";
import type { Tables } from "../tables.ts";

const owners = [
  { table: "groups", column: "settings", reference: "files_digest" },
  { table: "nodes", column: "settings", reference: "files_digest" },
  { table: "site_files", column: "value", reference: "digest" },
] as const;

const isUnused = [
  ...owners.map(({ table, reference }) => `${table} where ${table}.${reference} = contents.digest`),
  "content_parts where content_id = contents.id",
  "history_contents where content_id = contents.id",
]
  .map((uses) => `not exists (select 1 from ${uses})`)
  .join(" and ");

// Each reference is a foreign key, so SQLite refuses to delete a content that is in use, and to store a reference to a missing one.
const schema = [
  "create table contents (id integer primary key, digest text not null unique, value text not null)",
  ...owners.flatMap(({ table, reference }) => [
    `alter table ${table} add column ${reference} text references contents (digest)`,
    `create index ${table}_by_digest on ${table} (${reference}) where ${reference} is not null`,
  ]),
  ...[
    { table: "content_parts", holder: "list_id", parent: "contents (id)" },
    { table: "history_contents", holder: "change", parent: "history (number)" },
  ].flatMap(({ table, holder, parent }) => [
    `create table ${table} (${holder} integer not null references ${parent} on delete cascade,
      content_id integer not null references contents (id), primary key (${holder}, content_id)) without rowid`,
    `create index ${table}_by_content on ${table} (content_id)`,
    `create trigger ${table}_release after delete on ${table}
      begin delete from contents where id = old.content_id and ${isUnused}; end`,
  ]),
];

/**
 * Stores each file once, by its digest. A value that cannot be read stays as it is, and so does a damaged history, which must not keep
 * the head from starting.
 */
export function contentsByDigest(isHistoryIntact: boolean): Migration {
  return {
    up: async (db: Kysely<Tables>) => {
      for (const statement of schema) await sql.raw(statement).execute(db);
      const stored = new Set<string>();
      for (const owner of owners) await packRows(db, owner, stored);
      if (isHistoryIntact) await packHistory(db, stored);
    },
  };
}

async function packRows(
  db: Kysely<Tables>,
  { table, column, reference }: (typeof owners)[number],
  stored: Set<string>,
): Promise<void> {
  const filter = table === "site_files" ? "" : `where instr(settings, '"files"')`;
  const { rows } = await sql.raw<{ id: number }>(`select rowid as id from ${table} ${filter}`).execute(db);
  for (const { id } of rows) {
    const read = CompiledQuery.raw(`select ${column} as json from ${table} where rowid = ?`, [id]);
    const json = (await db.executeQuery<{ json: string }>(read)).rows[0]?.json ?? "";
    const packer = new Packer();
    const packed = orUndefined(() =>
      table === "site_files"
        ? packer.entry(JSON.parse(json) as StoredEntry)
        : packer.owner({ settings: JSON.parse(json) as Settings }).settings,
    );
    const [digest] = packer.references;
    if (packed === undefined || digest === undefined) continue;
    await store(db, packer, stored, [
      {
        sql: `update ${table} set ${column} = ?, ${reference} = ? where rowid = ?`,
        rows: [[JSON.stringify(packed), digest, id]],
      },
    ]);
  }
}

/** A content counts towards the size of the newest entry that needs it, unless the inventory has it too. */
async function packHistory(db: Kysely<Tables>, stored: Set<string>): Promise<void> {
  const numbers = await db.selectFrom("history").select("number").orderBy("number", "desc").execute();
  for (const { number } of numbers) {
    const query = db.selectFrom("history").select(["before", "lines"]).where("number", "=", number);
    const { before, lines } = await query.executeTakeFirstOrThrow();
    if (!/"(?:files|siteFiles)":/.test(before)) continue;
    const packer = new Packer();
    const packed = orUndefined(() => packBefore(parseBefore(before) as Before, packer));
    if (packed === undefined || packer.references.size === 0) continue;
    const text = beforeText(packed);
    await store(db, packer, stored, [
      {
        sql: "update history set before = ?, bytes = ? where number = ?",
        rows: [[text, text.length + lines.length + packer.bytesWithout(stored), number]],
      },
      { sql: addHistoryContent, rows: [...packer.references].map((digest) => [number, digest]) },
    ]);
  }
}

async function store(
  db: Kysely<Tables>,
  packer: Packer,
  stored: Set<string>,
  writes: readonly Write[],
): Promise<void> {
  const isStored = packer.references.isSubsetOf(stored);
  const contents = isStored ? [] : await writesOfContents(db, packer);
  for (const write of [...contents, ...writes])
    for (const row of write.rows) await db.executeQuery(CompiledQuery.raw(write.sql, [...row]));
  for (const digest of packer.contents.keys()) stored.add(digest);
}
