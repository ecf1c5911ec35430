// A standby's store is a copy of the active head's. A build there offers its version to the active head, which moves the tag.
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import { AppError, type ErrorCode, messageOf } from "../../base/lib/errors.ts";
import { type BuiltVersion, offerPath } from "../../state/model/built-version.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import type { ProblemDetails } from "../../state/model/responses/errors.ts";
import { pause } from "../../base/os/timers.ts";
import type { BuildProgress } from "./progress.ts";
import { removeVersions } from "./removal.ts";
import { type OtherHead, readOtherHead } from "./standby.ts";
import { createImageCatalog } from "./versions.ts";

const pollMs = 100;
/** The longest waits for this head to record that it has taken over, and for a tag to come back from the active head. */
const patienceMs = { takeover: 5000, tag: 60_000 };

/** Returns the active head if the store is a standby's. */
function activeHeadOf(store: string): OtherHead | undefined {
  const other = readOtherHead(store);
  return other?.isActive === true ? other : undefined;
}

/** @throws AppError if the store is a standby's, and the active head could not accept a version now */
export async function checkOffer(store: string): Promise<void> {
  const active = activeHeadOf(store);
  if (active !== undefined) await send(active, undefined, undefined);
}

/**
 * Copies a version to the active head, which tags it. Returns false if this head is not the standby, or has taken over meanwhile.
 * @throws AppError if the active head does not take the version, which is then removed here
 */
export async function offerToActiveHead(
  image: ImageVersion,
  options: {
    store: string;
    tag: string | undefined;
    signal: AbortSignal;
    onProgress: (progress: BuildProgress) => void;
  },
): Promise<boolean> {
  const { store, tag, signal, onProgress } = options;
  const active = activeHeadOf(store);
  if (active === undefined) return false;
  const { name, version } = image;
  const reference = referenceOf(image);
  onProgress({ phase: `copying ${reference} to ${active.name}`, percent: 99 });
  try {
    await send(active, { name, version, tag }, signal);
  } catch (cause) {
    if (await holdsWithin(patienceMs.takeover, signal, () => activeHeadOf(store) === undefined)) return false;
    // No command could remove a version that only the standby has. If the active head has got it, it is copied back.
    const isShared = active.versions.includes(reference);
    if (!isShared) await removeVersions(store, [image]);
    const outcome = isShared ? "was not tagged" : "was discarded";
    const message = `${reference} ${outcome}, because the active head ${active.name} did not take it: ${messageOf(cause)}`;
    throw new AppError("unavailable", message, { hint: "provision head status", cause });
  }
  const isTagged = (): boolean =>
    tag === undefined || createImageCatalog(store).find(reference)?.tags.includes(tag) === true;
  if (await holdsWithin(patienceMs.tag, signal, isTagged)) return true;
  throw new AppError(
    "unavailable",
    `${active.name} has tagged ${reference}, but the tag has not arrived here`,
    {
      hint: "provision head status",
    },
  );
}

async function holdsWithin(ms: number, signal: AbortSignal, holds: () => boolean): Promise<boolean> {
  const deadlineMs = performance.now() + ms;
  while (!holds() && !signal.aborted && performance.now() < deadlineMs) await pause(pollMs, signal);
  return holds();
}

async function send(
  { socket, name }: OtherHead,
  built: BuiltVersion | undefined,
  signal: AbortSignal | undefined,
): Promise<void> {
  const hint = `start or restart Provision on this head, or run the command on ${name}`;
  if (socket === undefined)
    throw new AppError("conflict", "this standby has not recorded its socket", { hint });
  const headers = { "content-type": "application/json" };
  const outgoing = request({
    socketPath: socket,
    method: "POST",
    path: offerPath,
    headers,
    agent: false,
    signal,
  });
  const [response] = (await once(outgoing.end(JSON.stringify({ built })), "response").catch(
    (cause: unknown) => {
      const reason =
        signal?.aborted === true ? "the copy was interrupted" : `this standby does not respond on ${socket}`;
      throw new AppError("unavailable", reason, { hint, cause });
    },
  )) as [IncomingMessage];
  const problem = (await json(response)) as ProblemDetails;
  if (response.statusCode === 200) return;
  throw new AppError(problem.code as ErrorCode, problem.detail, { hint: problem.hint ?? hint });
}
