// With two heads, a tag moves only when both have the version. Builds run outside the head, so the head keeps the facts for
// that rule in a file in the image store.
import { existsSync, rmSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { AppError } from "../../base/lib/errors.ts";
import { currentTag } from "../../state/model/image-reference.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { readJson, readOrEmpty, replaceFile } from "../../base/os/files.ts";
import { pause } from "../../base/os/timers.ts";
import type { BuildProgress } from "./progress.ts";

const otherHeadSchema = z.object({
  /** The facts apply only while this file exists, so they end when the machine becomes a single head. */
  membershipFile: z.string(),
  /** The local socket of the head that has written the file. A stored file may lack it. */
  socket: z.string().optional(),
  name: z.string(),
  /** True if the store with this file is the standby's. */
  isActive: z.boolean(),
  /** The versions that both heads have, as `NAME@VERSION`. */
  versions: z.array(z.string()),
  copying: z.object({ version: z.string(), percent: z.number() }).optional(),
  /** Why the other head cannot copy versions now. */
  problem: z.string().optional(),
});

export type OtherHead = z.output<typeof otherHeadSchema>;

const pollMs = 250;
/** A build stops waiting if the copy has made no progress for this long. */
const stallMs = 300_000;

function fileIn(store: string): string {
  return path.join(store, ".other-head.json");
}

export function writeOtherHead(store: string, other: OtherHead | undefined): void {
  const text = JSON.stringify(other);
  if (other === undefined) rmSync(fileIn(store), { force: true });
  else if (readOrEmpty(fileIn(store)) !== text) replaceFile(fileIn(store), text);
}

export function readOtherHead(store: string): OtherHead | undefined {
  const other = otherHeadSchema.safeParse(readJson(fileIn(store))).data;
  return other !== undefined && existsSync(other.membershipFile) ? other : undefined;
}

/** @throws AppError("conflict") if there is a standby, and the tag would move to a version that it lacks */
export function checkStandbyHas(store: string, image: ImageVersion, tag: string): void {
  const other = image.tags.includes(tag) ? undefined : lacking(store, image);
  if (other !== undefined) throw notCopied(image, tag, other, other.problem ?? "the copy has not finished");
}

/** Waits until the standby has a version. @throws AppError("conflict") if it cannot copy it, or the wait is interrupted */
export async function waitForStandby(
  image: ImageVersion,
  options: { store: string; tag: string; signal: AbortSignal; onProgress: (progress: BuildProgress) => void },
): Promise<void> {
  const { store, tag, signal, onProgress } = options;
  let last = { phase: "", atMs: 0 };
  for (let other = lacking(store, image); other !== undefined; other = lacking(store, image)) {
    const { name, copying, problem } = other;
    const phase = `copying ${copying?.version ?? referenceOf(image)} to ${name} (${copying?.percent ?? 0} %)`;
    if (phase !== last.phase) {
      last = { phase, atMs: performance.now() };
      onProgress({ phase, percent: 99 });
    }
    if (problem !== undefined) throw notCopied(image, tag, other, problem);
    if (signal.aborted) throw notCopied(image, tag, other, "the wait was interrupted");
    if (performance.now() - last.atMs > stallMs)
      throw notCopied(image, tag, other, "the copy makes no progress");
    await pause(pollMs, signal);
  }
}

/** Returns the other head if there is one and it lacks the version. */
function lacking(store: string, image: ImageVersion): OtherHead | undefined {
  const other = readOtherHead(store);
  return other?.versions.includes(referenceOf(image)) === false ? other : undefined;
}

function notCopied(image: ImageVersion, tag: string, { name }: OtherHead, reason: string): AppError {
  const command = `provision promote-image ${referenceOf(image)}${tag === currentTag ? "" : ` --tag ${tag}`}`;
  return new AppError(
    "conflict",
    `${referenceOf(image)} is stored but not tagged ${tag}, because the standby ${name} does not have it: ${reason}`,
    { hint: `${command} when provision head status shows no missing images, or now with --without-standby` },
  );
}
