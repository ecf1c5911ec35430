import type { Request } from "express";
import { peerUid, userName } from "../net/peer-user.ts";
import type { Author } from "../store/history-store.ts";

/**
 * Returns the user and command that the history records for a request. The kernel identifies the user. Only root and the
 * owner of the database, who could edit the history anyway, may name another user, as the CLI does under sudo.
 */
export async function requestAuthor(request: Request): Promise<Author> {
  const header = (name: string): string | undefined => /^[ -~]{1,100}$/.exec(request.get(name) ?? "")?.[0];
  const command = header("x-provision-command") ?? "unknown";
  // A GET request records nothing.
  const uid = request.method === "GET" ? undefined : peerUid(request.socket);
  if (uid === undefined) return { user: "unknown", command };
  const claimed = uid === 0 || uid === process.geteuid?.() ? header("x-provision-user") : undefined;
  return { user: claimed ?? (await userName(uid)), command };
}
