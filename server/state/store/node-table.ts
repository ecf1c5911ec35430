import type { Kysely } from "kysely";
import { DelayedWriter, type DelayedWriterOptions } from "../../base/lib/delayed-writer.ts";
import type { Database } from "./database.ts";
import { pagesOf } from "./pages.ts";
import { onConflict } from "./statements.ts";

/** A record with its key. Undefined stands for no record. */
export type Entry<Value, Key = number> = readonly [key: Key, record: Value | undefined];

export type TableOptions<Value, Key = number> = {
  /** Describes the delayed writes of `set`. Without it, the table is changed only by `save`. */
  delayed?: Omit<DelayedWriterOptions<Key>, "write">;
  /** False for large records. Memory then holds only the unsaved ones, and `read` fetches the others. */
  isCached?: boolean;
  /** Returns the form in which a record is written. */
  toStored?: (record: Value) => Value;
  /** Runs for each stored record when the head starts, before any feature loads its own state. */
  onLoad?: (key: Key, record: Value) => void;
};

type KeyColumn = "node_id" | "machine_id";
type Row = { id: number; node_id: number; machine_id: string; value: string };

/** Holds at most one JSON record for each node, in memory and in the database. `NodeTables` creates it. */
export class NodeTable<Value, Key extends number | string = number> {
  readonly name: string;
  readonly #database: Database;
  readonly #keyColumn: KeyColumn;
  readonly #options: TableOptions<Value, Key>;
  readonly #records = new Map<Key, Value>();
  readonly #writer: DelayedWriter<Key> | undefined;

  constructor(database: Database, name: string, keyColumn: KeyColumn, options: TableOptions<Value, Key>) {
    this.name = name;
    this.#database = database;
    this.#keyColumn = keyColumn;
    this.#options = options;
    const { delayed } = options;
    this.#writer = delayed && new DelayedWriter({ ...delayed, write: (keys) => this.#writeChanged(keys) });
  }

  get(key: Key): Value | undefined {
    return this.#records.get(key);
  }

  has(key: Key): boolean {
    return this.#records.has(key);
  }

  all(): ReadonlyMap<Key, Value> {
    return this.#records;
  }

  /** Returns a record from memory, or else from the database. */
  async read(key: Key): Promise<Value | undefined> {
    if (this.has(key)) return this.get(key);
    const row = await this.#select().where(this.#keyColumn, "=", key).executeTakeFirst();
    return row && (this.#database.parse(row.value) as Value);
  }

  /** Changes a record at once, and writes it after the table's delay. A failed write is retried. */
  set(key: Key, record: Value | undefined): void {
    if (this.#writer === undefined) throw new Error(`the table ${this.name} has no delayed writes`);
    this.setInMemory(key, record);
    this.#writer.changed(key);
  }

  /** Writes records atomically. They take effect only when they are on disk. @throws if the write fails */
  async save(entries: readonly Entry<Value, Key>[]): Promise<void> {
    await this.write(entries);
    for (const [key, record] of entries) this.setInMemory(key, record);
  }

  setInMemory(key: Key, record: Value | undefined): void {
    if (record === undefined) this.#records.delete(key);
    else this.#records.set(key, record);
  }

  /** Writes records atomically, and leaves the memory as it is. Call `flush` first, or an earlier delayed write could replace them. */
  async write(entries: readonly Entry<Value, Key>[]): Promise<void> {
    const { toStored = (record) => record } = this.#options;
    const keyColumn = this.#keyColumn;
    // Selecting the ID from `nodes` skips a node that has been removed meanwhile.
    const values = keyColumn === "node_id" ? "select ?, id from nodes where id = ?" : "values (?, ?)";
    await this.#database.write([
      {
        sql: `insert into ${this.name} (value, ${keyColumn}) ${values} ${onConflict(keyColumn, ["value"])}`,
        rows: entries.flatMap(([key, record]) =>
          record === undefined ? [] : [[JSON.stringify(toStored(record)), key]],
        ),
      },
      {
        sql: `delete from ${this.name} where ${keyColumn} = ?`,
        rows: entries.flatMap(([key, record]) => (record === undefined ? [[key]] : [])),
      },
    ]);
  }

  /** Starts the delayed writes at once. It resolves even if they fail. */
  async flush(): Promise<void> {
    await this.#writer?.flush();
  }

  /** Reads the records in pages, so that the event loop stays free. */
  async load(): Promise<void> {
    const { isCached = true, onLoad } = this.#options;
    const order = this.#keyColumn === "node_id" ? "node_id" : "id";
    const query = this.#select().orderBy(order);
    for await (const rows of pagesOf(order, (last) => query.where(order, ">", last)))
      for (const row of rows) {
        const key = row[this.#keyColumn] as Key;
        const record = this.#database.parse(row.value) as Value;
        if (isCached) this.#records.set(key, record);
        onLoad?.(key, record);
      }
  }

  /** Makes a last attempt at the delayed writes. */
  async close(): Promise<void> {
    await this.#writer?.stop();
  }

  async #writeChanged(keys: readonly Key[]): Promise<void> {
    const entries = keys.map((key) => [key, this.get(key)] as const);
    if (this.#options.isCached !== false) return this.write(entries);
    await this.write(entries.filter(([key]) => this.has(key)));
    // A record that has changed during the write is still unsaved.
    for (const [key, record] of entries) if (this.get(key) === record) this.#records.delete(key);
  }

  #select() {
    // The type `Tables` does not list the declared tables.
    const db = this.#database.db as unknown as Kysely<Record<string, Row>>;
    return db.selectFrom(this.name).selectAll();
  }
}
