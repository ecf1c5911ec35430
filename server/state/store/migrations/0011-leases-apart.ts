import type { Kysely } from "kysely";
import type { Migration } from "kysely/migration";

type Row = {
  ip: string;
  client: string;
  mac: string;
  hostname: string | null;
  state: string;
  started_at_ms: number;
  expires_at_ms: number;
};

/** A lease from the old table, with the current field names. */
export type FormerLease = Omit<Row, "hostname" | "started_at_ms" | "expires_at_ms"> & {
  hostname?: string;
  startedAtMs: number;
  expiresAtMs: number;
};

/** Moves the leases from the database to their own file. `keep` writes that file. */
export function leasesApart(keep: (leases: readonly FormerLease[]) => Promise<void>): Migration {
  return {
    up: async (db: Kysely<{ leases: Row }>) => {
      const rows = await db.selectFrom("leases").selectAll().execute();
      await keep(
        rows.map(({ hostname, started_at_ms: startedAtMs, expires_at_ms: expiresAtMs, ...row }) => ({
          ...row,
          ...(hostname === null ? {} : { hostname }),
          startedAtMs,
          expiresAtMs,
        })),
      );
      await db.schema.dropTable("leases").execute();
    },
  };
}
