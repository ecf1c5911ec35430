import type { ServerResponse } from "node:http";

/** Runs `work` without the time limit for a silent connection. Closing the connection would cancel the work. */
export async function withoutIdleLimit<T>(
  { socket }: ServerResponse,
  work: () => T | Promise<T>,
): Promise<T> {
  const limitMs = socket?.timeout ?? 0;
  socket?.setTimeout(0);
  try {
    return await work();
  } finally {
    socket?.setTimeout(limitMs);
  }
}
