import type { Config } from "../config/config.ts";
import type { Log } from "../lib/log.ts";
import { type Author, HeadClient, headListens } from "./client.ts";

/**
 * Calls `ask` with a client for the running head. If no head is running, opens the database in this process and serves the same
 * API from it. Only one process can have the database open.
 */
export async function withHead<T>(
  config: Config,
  { signal, log, author }: { signal: AbortSignal; log: Log; author?: Author },
  ask: (head: HeadClient) => Promise<T>,
): Promise<T> {
  if (await headListens(config.socket)) return ask(new HeadClient(config.socket, signal, author));
  // Loaded only here: it brings the whole head, which most commands never need.
  const { openOffline } = await import("./offline.ts");
  const offline = await openOffline(config, log);
  try {
    return await ask(new HeadClient(offline.socket, signal, author));
  } finally {
    await offline.close();
  }
}
