import { appendFileSync, existsSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { refuseForeignFiles } from "../../base/os/ownership.ts";
import { parseJson } from "../../../common/parse-json.ts";
import { AppError, errnoOf, messageOf, orUndefined } from "../../base/lib/errors.ts";
import { newerFormatError } from "../../base/lib/newer-format.ts";
import { type ImageArchitecture, parseArchitecture } from "../../state/model/image-architecture.ts";
import { isVersionName } from "../../state/model/image-reference.ts";
import { flushSync, replaceWith } from "../../base/os/files.ts";
import { newerFormatOf, versionFiles } from "./manifest.ts";
import { linkNames, manifestOf, tagOfLink } from "./versions.ts";

// Each architecture of a tag has its own link and its own history. Only `moveTag` and `tagLinks` take the name of a tag; in the
// other functions and in the history, `tag` is the name of a link.

/** One move of a tag. Without `version`, the tag was removed. */
export type TagMove = {
  atMs: number;
  tag: string;
  version?: string | undefined;
  /** True for a rollback. A later rollback does not return to the version that it has left. */
  back?: boolean | undefined;
  /** True if a build has found its version in the store. That does not withdraw the version that the tag has left. */
  reused?: boolean | undefined;
};

const moveSchema: z.ZodType<TagMove> = z.object({
  atMs: z.int(),
  tag: z.string(),
  version: z.string().refine(isVersionName).optional(),
  back: z.boolean().optional(),
  reused: z.boolean().optional(),
});

/** Beside the versions: a line of JSON for each move, oldest first. */
export const historyFile = "history.jsonl";

/** One link of a tag. `architecture` is undefined if neither the link's name nor a readable manifest gives it. */
export type TagLink = { link: string; version: string; architecture: ImageArchitecture | undefined };

/** Returns the links that a tag has. */
export function tagLinks(store: string, name: string, tag: string): TagLink[] {
  return linkNames(tag).flatMap((link) => {
    const version = taggedVersion(store, name, link);
    if (version === undefined) return [];
    const architecture =
      parseArchitecture(link.slice(tag.length + 1)) ?? architectureOf(store, name, version);
    return { link, version, architecture };
  });
}

/** Returns the link that serves an architecture. A link to a damaged version serves the architecture that no other link has. */
export function linkFor(
  links: readonly TagLink[],
  architecture: ImageArchitecture | undefined,
): TagLink | undefined {
  return (
    links.find((each) => each.architecture === architecture) ??
    links.find((each) => each.architecture === undefined)
  );
}

function architectureOf(store: string, name: string, version: string): ImageArchitecture | undefined {
  return manifestOf({ root: path.join(store, name, version, versionFiles.root) })?.architecture;
}

/** Points a tag at a version, for that version's architecture only. The first architecture gets the link that earlier releases read. */
export function moveTag(store: string, name: string, move: TagMove & { version: string }): void {
  const { tag } = move;
  const architecture = architectureOf(store, name, move.version);
  const links = tagLinks(store, name, tag);
  const isTaken = architecture !== undefined && links.some(({ link }) => link === tag);
  const link = linkFor(links, architecture)?.link ?? (isTaken ? `${tag}.${architecture}` : tag);
  moveLink(store, name, { ...move, tag: link });
}

/** Records in the history that a build has resulted in the version that has the tag already. */
export function confirmTag(
  store: string,
  { name, version }: { name: string; version: string },
  tag: string,
): void {
  for (const { link } of tagLinks(store, name, tag).filter((each) => each.version === version))
    remember(path.join(store, name), { atMs: Date.now(), tag: link, version, reused: true });
}

/**
 * Lets a tag name this version from now on, in one step: a tag that is there is never away for a moment. The history has the
 * move first, so whatever a tag names, it is known how it came there.
 */
function moveLink(store: string, name: string, move: TagMove & { version: string }): void {
  const directory = path.join(store, name);
  const now = taggedVersion(store, name, move.tag);
  if (now === move.version) return;
  const link = path.join(directory, move.tag);
  if (existsSync(link) && !isVersionName(path.basename(now ?? ""))) refuseForeignFiles([link]);
  try {
    // A link that is older than the history, or that another hand has moved.
    const recorded = readHistory(store, name).findLast(({ tag }) => tag === move.tag)?.version;
    if (now !== undefined && isVersionName(now) && recorded !== now) {
      remember(directory, { atMs: move.atMs, tag: move.tag, version: now });
    }
    remember(directory, move);
    replaceWith(link, (draft) => symlinkSync(move.version, draft));
  } catch (error) {
    throw new AppError(
      "environment",
      `cannot tag ${name}@${move.version} as ${tagOfLink(move.tag)}: ${messageOf(error)}`,
      {
        cause: error,
      },
    );
  }
}

export function removeTag(store: string, name: string, tag: string, atMs: number): void {
  const directory = path.join(store, name);
  try {
    readHistory(store, name); // refuses a history in a newer format
    remember(directory, { atMs, tag });
    rmSync(path.join(directory, tag), { force: true });
    flushSync(directory);
  } catch (error) {
    throw new AppError(
      "environment",
      `cannot remove the tag ${name}:${tagOfLink(tag)}: ${messageOf(error)}`,
      {
        cause: error,
      },
    );
  }
}

/** Returns every move of this image's tags, oldest first. Damaged lines, as a full disk leaves them, are skipped. */
export function readHistory(store: string, name: string): TagMove[] {
  return historyLines(store, name).filter((move) => move !== undefined);
}

/** @throws AppError if the history is damaged and has no intact record of an earlier version of the tag */
export function checkHistoryReaches(store: string, name: string, tag: string): void {
  const lines = historyLines(store, name);
  const now = taggedVersion(store, name, tag);
  const last = lines.findLastIndex((move) => move?.tag === tag && move.version === now);
  const previous = lines.findLastIndex((move, index) => index < last && move?.tag === tag);
  if (previous !== -1 || !lines.includes(undefined)) return;
  const file = path.join(store, name, historyFile);
  throw new AppError(
    "environment",
    `cannot roll back ${name}:${tagOfLink(tag)}: its history ${file} is damaged`,
    {
      hint: `provision promote-image ${name}@VERSION (provision list-images shows the versions)`,
    },
  );
}

/** Returns undefined for each damaged line. @throws AppError if the file is unreadable or from a newer version */
function historyLines(store: string, name: string): (TagMove | undefined)[] {
  const file = path.join(store, name, historyFile);
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return []; // older than histories, or never moved
    throw new AppError("environment", `cannot read ${file}: ${messageOf(error)}`, { cause: error });
  }
  return text
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => {
      const value = parseJson(line);
      const newer = newerFormatOf(value);
      if (newer !== undefined) throw newerFormatError(file, `format ${newer}`);
      return moveSchema.safeParse(value).data;
    });
}

/**
 * The versions that a tag may go back to, the nearest first: what it named before, of which nothing has been taken back.
 * `now`: what its link names, which is the truth where the last move of the history was not carried out.
 */
export function earlierVersions(history: readonly TagMove[], tag: string, now: string | undefined): string[] {
  const way: string[] = [];
  for (const move of history) {
    const { version } = move;
    if (move.tag !== tag || version === undefined) continue;
    const before = move.back === true ? way.lastIndexOf(version) : -1;
    if (before === -1) way.push(version);
    else way.length = before + 1;
  }
  const here = now === undefined ? -1 : way.lastIndexOf(now);
  const earlier = (here === -1 ? way : way.slice(0, here)).toReversed().filter((version) => version !== now);
  return [...new Set(earlier)];
}

/** Returns the target of a tag's link, whether or not that version exists. */
export function taggedVersion(store: string, name: string, tag: string): string | undefined {
  return orUndefined(() => readlinkSync(path.join(store, name, tag)));
}

/** Appends a move with a single write, so that concurrent moves do not mix. The leading newline ends a line that a crash cut short. */
function remember(directory: string, move: TagMove): void {
  appendFileSync(path.join(directory, historyFile), `\n${JSON.stringify(move)}`, {
    mode: 0o644,
    flush: true,
  });
}
