import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { immutableUri } from "./backups/integrity.ts";

/** `writes` is the number of replicated writes that the database contains. A damaged table has SQLite's error as its checksum. */
export type Checksums = { writes: number; tables: Record<string, string> };

// Equal databases differ as files, because their pages were allocated and freed at different times.
const compute = `
  const { parentPort, workerData } = process.getBuiltinModule("node:worker_threads");
  const { createHash } = process.getBuiltinModule("node:crypto");
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const database = new DatabaseSync(new URL(workerData), { readOnly: true });
  const tables = {};
  for (const { name } of database.prepare("select name from sqlite_schema where type = 'table'").all()) {
    const quoted = '"' + name.replaceAll('"', '""') + '"';
    try {
      const { integrity_check: verdict } = database.prepare("PRAGMA integrity_check(" + quoted + ")").get();
      const rows = database.prepare("select * from " + quoted + " not indexed", { readBigInts: true, returnArrays: true });
      const digest = createHash("sha256");
      for (const row of rows.iterate()) digest.update(JSON.stringify(row, (_, value) => (typeof value === "bigint" ? [String(value)] : value)));
      tables[name] = verdict === "ok" ? digest.digest("hex") : verdict;
    } catch (error) {
      tables[name] = error.message;
    }
  }
  const writes = Number(database.prepare("select value from settings where key = 'writes'").get()?.value ?? 0);
  database.close();
  parentPort.postMessage({ writes, tables });
`;

/** Computes a checksum of each table's rows in a worker thread. The database must be closed. */
export async function checksumsOf(file: string): Promise<Checksums> {
  const worker = new Worker(compute, { eval: true, workerData: immutableUri(file).href });
  return ((await once(worker, "message")) as [Checksums])[0];
}

export function differingTables(one: Checksums, other: Checksums): string[] {
  return Object.keys({ ...one.tables, ...other.tables }).filter(
    (name) => one.tables[name] !== other.tables[name],
  );
}
