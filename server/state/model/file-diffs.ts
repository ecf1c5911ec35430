import { escapeControls } from "../../../common/escape-controls.ts";
import { lineDiff } from "../../base/lib/line-diff.ts";
import { mapInSlices } from "../../base/lib/slices.ts";
import { namesText } from "./names-text.ts";
import type { FileDiff, PlanResponse, SiteFileChange, ValueChange } from "./responses/changes.ts";
import { contentBytes, type FileContent } from "./settings/file-content.ts";
import { hiddenText } from "./settings/hidden.ts";

type Contents = { before?: FileContent | undefined; after?: FileContent | undefined };

/** `note` has what the lines do not show. It may be empty. */
export type Difference = Pick<FileDiff, "note" | "lines">;

/** New files have their own allowance, so that they cannot displace the changed ones. */
const maxLines = { changed: { each: 500, all: 10_000 }, added: { each: 50, all: 2000 } };
const searchMs = { each: 100, all: 2000 };

/** Compares the files of one plan within common limits of time and size. Equal changes get the same object. */
export class FileDiffs {
  readonly #known = new Map<string | undefined, Map<string | undefined, Difference>>();
  readonly #shownLines = { changed: 0, added: 0 };
  #spentMs = 0;

  /** Returns undefined if the value is not the content of a file, or is secret. */
  ofValue({ path, before, after }: ValueChange): Difference | undefined {
    if (nodeFileOf(path) === undefined || before === hiddenText || after === hiddenText) return undefined;
    // The entry of a file whose own name ends in ".content" has a similar path.
    return isContent(before) && isContent(after) ? this.#of({ before, after }) : undefined;
  }

  ofSiteFile({ hidden, mode, before, after }: SiteFileChange): Difference {
    const { note, lines } = hidden === undefined ? this.#of({ before, after }) : noted(hidden);
    return { note: joined(note, mode && `mode ${mode.before} -> ${mode.after}`), lines };
  }

  #of({ before, after }: Contents): Difference {
    if (typeof before === "object" || typeof after === "object")
      return noted(`binary, ${sizeText(before)} -> ${sizeText(after)}`);
    return this.#known
      .getOrInsertComputed(before, () => new Map())
      .getOrInsertComputed(after, () => this.#ofTexts(before, after));
  }

  #ofTexts(before: string | undefined, after: string | undefined): Difference {
    if (before === after) return noted("");
    if (after === undefined) return noted(`removed, ${sizeText(before)}`);
    if (before === undefined) return after === "" ? noted("empty") : this.#diff("added", "", after);
    const [oldEnding, newEnding] = [lineEndingOf(before), lineEndingOf(after)];
    const endings = `line endings: ${oldEnding} -> ${newEnding}`;
    const [old, now] = [before.replaceAll("\r\n", "\n"), after.replaceAll("\r\n", "\n")];
    if (old === now) return noted(`only the ${endings}`);
    // A conversion changes every line, which would hide the edits.
    const isConverted = [oldEnding, newEnding].sort().join() === "CRLF,LF";
    if (!isConverted) return this.#diff("changed", before, after);
    const { note, lines } = this.#diff("changed", old, now);
    return { note: joined(`also the ${endings}`, note), lines };
  }

  #diff(kind: keyof typeof maxLines, before: string, after: string): Difference {
    if (this.#shownLines[kind] >= maxLines[kind].all)
      return noted("not shown, because too many files change");
    const startMs = performance.now();
    const { lines, omitted } = lineDiff(before, after, {
      maxLines: maxLines[kind].each,
      timeoutMs: Math.min(searchMs.each, searchMs.all - this.#spentMs),
    });
    this.#spentMs += performance.now() - startMs;
    this.#shownLines[kind] += lines.length;
    return { note: "", lines: omitted === 0 ? lines : [...lines, `… and ${omitted} more`] };
  }
}

/** Returns the changed files of a plan. A change that several nodes or groups share is listed once. */
export async function changedFiles({
  groups,
  nodes,
  siteFiles = [],
}: Pick<PlanResponse, "groups" | "nodes" | "siteFiles">): Promise<FileDiff[]> {
  const diffs = new FileDiffs();
  const owned = [...groups.map((group) => ({ ...group, name: `@${group.name}` })), ...nodes].flatMap(
    ({ name, change, values }) => (change === "removed" ? [] : values.map((value) => ({ name, value }))),
  );
  const byPath = new Map<string, Map<unknown, Difference & { path: string; owners: string[] }>>();
  await mapInSlices(owned, ({ name, value }) => {
    const path = nodeFileOf(value.path);
    if (path === undefined) return;
    const difference = diffs.ofValue(value) ?? noted("secret");
    const key = difference.lines.length === 0 ? difference.note : difference;
    byPath
      .getOrInsertComputed(path, () => new Map())
      .getOrInsert(key, { path, owners: [], ...difference })
      .owners.push(name);
  });
  return [
    ...[...byPath.values()].flatMap((changes) => [...changes.values()]),
    ...(await mapInSlices(siteFiles, (file) => ({ path: file.path, owners: [], ...diffs.ofSiteFile(file) }))),
  ];
}

/** Returns the line above a diff, such as `/etc/motd of @login, n[1-2] (secret)`. */
export function fileTitle({ path, owners, note }: FileDiff): string {
  const { groups = [], nodes } = Object.groupBy(owners, (name) =>
    name.startsWith("@") ? "groups" : "nodes",
  );
  const names = [...groups, ...(nodes === undefined ? [] : [namesText(nodes)])].join(", ");
  return escapeControls(`${path}${names === "" ? "" : ` of ${names}`}${note === "" ? "" : ` (${note})`}`);
}

/** Returns true if a value is the content of a node's file. */
export function isFileContent({ path, before, after }: ValueChange): boolean {
  return nodeFileOf(path) !== undefined && isContent(before) && isContent(after);
}

export function nodeFileOf(valuePath: string): string | undefined {
  return /^settings\.files\.(.+)\.content$/s.exec(valuePath)?.[1];
}

function isContent(value: unknown): value is FileContent | undefined {
  return value === undefined || typeof value === "string" || Object.hasOwn(value ?? {}, "base64");
}

function lineEndingOf(text: string): string {
  const hasLf = /(?<!\r)\n/.test(text);
  if (text.includes("\r\n")) return hasLf ? "mixed" : "CRLF";
  return hasLf ? "LF" : "none";
}

function sizeText(content: FileContent | undefined): string {
  return content === undefined ? "none" : `${contentBytes(content).length} bytes`;
}

function noted(note: string): Difference {
  return { note, lines: [] };
}

function joined(...notes: (string | undefined)[]): string {
  return notes.filter(Boolean).join("; ");
}
