import type { Placer } from "./placer.ts";
import type { Place } from "./sending.ts";

/**
 * Places a job, but returns a reason instead of waiting for nodes that cannot run it. A job's ties are compared with a node only when
 * that has accepted it, which can take hours. `futility` is called only if the job has to wait, and must not reject.
 */
export async function placeUnlessFutile(
  place: Placer,
  request: Parameters<Placer>[0],
  options: Parameters<Placer>[1],
  futility: () => Promise<string | undefined>,
): Promise<Place | string> {
  const futile = new AbortController();
  let isWaiting = true;
  const waits: typeof options.waits = (...notice) =>
    void futility().then((reason) => {
      if (isWaiting && reason === undefined) options.waits?.(...notice);
      else if (isWaiting) futile.abort(reason);
      return undefined;
    });
  try {
    const placed = await place(request, {
      ...options,
      waits,
      signal: AbortSignal.any([options.signal, futile.signal]),
    });
    return placed.kind === "nowhere" && placed.ahead !== undefined ? ((await futility()) ?? placed) : placed;
  } catch (error) {
    if (options.signal.aborted || !futile.signal.aborted) throw error;
    return String(futile.signal.reason);
  } finally {
    isWaiting = false;
  }
}
