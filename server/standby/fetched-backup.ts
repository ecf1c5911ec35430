// `provision backup FILE` on the standby. The active head writes the backup, and the standby fetches it for the command.
import { createReadStream, createWriteStream, statSync } from "node:fs";
import { truncate } from "node:fs/promises";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { AppError, messageOf } from "../base/lib/errors.ts";
import type { BackupResponse } from "../state/model/responses/head.ts";
import { placeForTemporary, removeTemporary } from "../state/store/backups/leftovers.ts";
import { type Channel, readResult } from "./channel.ts";
import type { RosterMember } from "./membership.ts";

const path = "/backup";

/** The body has this many bytes of the backup. The list of omissions follows as JSON, because it can exceed a header's size. */
const sizeHeader = "provision-backup-bytes";

export function serveBackups(channel: Channel, create: () => Promise<BackupResponse>): void {
  channel.heads.post(path, async (_request, response) => {
    const { file, omitted } = await create();
    try {
      response.set(sizeHeader, String(statSync(file).size));
      await pipeline(createReadStream(file), response, { end: false });
      response.end(JSON.stringify(omitted));
    } catch {
      // The standby must not take a part for the whole.
      response.destroy();
    } finally {
      await removeTemporary(file);
    }
  });
}

/** Returns a temporary backup of the active head on this machine. The caller deletes it. @throws AppError */
export async function fetchBackup(
  channel: Channel,
  active: RosterMember,
  stateDirectory: string,
  signal: AbortSignal,
): Promise<BackupResponse> {
  const response = await channel.request(active, { method: "POST", path, signal });
  if (response.statusCode !== 200) await readResult(response);
  const bytes = Number(response.headers[sizeHeader]);
  let file: string | undefined;
  try {
    file = await placeForTemporary(stateDirectory, bytes);
    await pipeline(response, createWriteStream(file, { flags: "wx", mode: 0o600 }), { signal });
    const omitted = (await json(createReadStream(file, { start: bytes }))) as BackupResponse["omitted"];
    await truncate(file, bytes);
    return { file, omitted };
  } catch (error) {
    response.destroy();
    if (file !== undefined) await removeTemporary(file);
    const message = `cannot fetch the backup from ${active.name}: ${messageOf(error)}`;
    throw new AppError("environment", message, { cause: error });
  }
}
