import { randomBytes } from "node:crypto";
import type { SnapshotResponse } from "../../state/model/responses/head.ts";
import type { UseCaseDeps } from "./deps.ts";

/** Copies the database, secrets included, to the state directory, for the sandboxed head of a simulation. The caller deletes the copy. */
export async function createSnapshot({ database }: Pick<UseCaseDeps, "database">): Promise<SnapshotResponse> {
  return { file: await database.snapshot(`snapshot-${randomBytes(8).toString("hex")}.db`) };
}
