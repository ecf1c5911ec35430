import { structuredPatch } from "diff";
import { escapeControlsInLines } from "../../../common/escape-controls.ts";

/** The search for the shortest diff is quadratic, so it ends after this many changed lines. */
const maxEditLength = 2000;
const maxLineLength = 500;
const context = 3;

/**
 * Returns the hunks of a unified diff, safe for a terminal, and the number of lines beyond `maxLines`. If the shortest diff is not found
 * in time, everything between the first and the last difference is shown as replaced.
 */
export function lineDiff(
  before: string,
  after: string,
  { maxLines, timeoutMs }: { maxLines: number; timeoutMs: number },
): { lines: string[]; omitted: number } {
  const options = { context, maxEditLength, timeout: timeoutMs };
  const needsSearch = before !== "" && after !== "" && timeoutMs > 0;
  const patch = needsSearch ? structuredPatch("", "", before, after, "", "", options) : undefined;
  const all = (patch?.hunks ?? [replacement(before, after)]).flatMap((hunk) =>
    [`@@ -${range(hunk.oldStart, hunk.oldLines)} +${range(hunk.newStart, hunk.newLines)} @@`].concat(
      hunk.lines,
    ),
  );
  const lines = all.slice(0, maxLines);
  return {
    lines: lines.map((line, at) =>
      visible(line.length > maxLineLength ? excerpt(line, counterpart(lines, at)) : line),
    ),
    omitted: all.length - lines.length,
  };
}

type Hunk = { oldStart: number; oldLines: number; newStart: number; newLines: number; lines: string[] };

function replacement(before: string, after: string): Hunk {
  const [old = [], now = []] = [before, after].map((text) => text.match(/[^\n]*\n|[^\n]+/g) ?? []);
  const shorter = Math.min(old.length, now.length);
  let [start, end] = [0, 0];
  while (start < shorter && old[start] === now[start]) start += 1;
  while (start + end < shorter && old.at(-1 - end) === now.at(-1 - end)) end += 1;
  const [removed, added] = [old.slice(start, old.length - end), now.slice(start, now.length - end)];
  return {
    oldStart: start + 1,
    oldLines: removed.length,
    newStart: start + 1,
    newLines: added.length,
    lines: [...signed("-", removed), ...signed("+", added)],
  };
}

function signed(sign: string, lines: readonly string[]): string[] {
  return lines.flatMap((line) =>
    line.endsWith("\n") ? sign + line.slice(0, -1) : [sign + line, String.raw`\ No newline at end of file`],
  );
}

/** In the unified format, an empty range has the number of the line before it. */
function range(start: number, count: number): string {
  return `${count === 0 ? start - 1 : start},${count}`;
}

/** Returns the line that a changed line replaces, or is replaced by. */
function counterpart(lines: readonly string[], at: number): string {
  const isOutside = (line: string): boolean => /^[ @]/.test(line);
  const start = lines.findLastIndex((line, index) => index <= at && isOutside(line)) + 1;
  const end = lines.findIndex((line, index) => index >= at && isOutside(line));
  const [sign, otherSign] = lines[at]?.startsWith("-") === true ? ["-", "+"] : ["+", "-"];
  const position = lines.slice(start, at).filter((line) => line.startsWith(sign)).length;
  return (
    lines.slice(start, end === -1 ? undefined : end).filter((line) => line.startsWith(otherSign))[position] ??
    ""
  );
}

/** Shortens a long line to the part around its first difference from `other`. */
function excerpt(line: string, other: string): string {
  let same = 1;
  while (same < line.length && line[same] === other[same]) same += 1;
  const start = Math.max(1, same - maxLineLength / 5);
  const end = start + maxLineLength;
  return `${line[0]}${start > 1 ? "…" : ""}${line.slice(start, end)}${end < line.length ? "…" : ""}`.toWellFormed();
}

/** A byte order mark or an unusual space would make a removed and an added line look equal. */
function visible(line: string): string {
  return escapeControlsInLines(line).replaceAll(
    /[\u00A0\u200B\uFEFF]/g,
    (space) => `\\u${space.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
