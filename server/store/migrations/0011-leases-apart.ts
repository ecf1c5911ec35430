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

/** A lease as it was, with the names of its fields as they are now. */
export type FormerLease = Omit<Row, "hostname" | "started_at_ms" | "expires_at_ms"> & {
  hostname?: string;
  startedAtMs: number;
  expiresAtMs: number;
};

/** Leases go into a file of their own: `keep` writes it. */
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
