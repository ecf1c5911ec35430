import { type FileHandle, open, readFile, stat, writeFile } from "node:fs/promises";
import { errnoOf } from "../../base/lib/errors.ts";
import type { JournalEntry } from "../../state/model/node-log.ts";
import { replaceWithAsync } from "../../base/os/files.ts";

// A journal file has one JSON object on each line, oldest first. Readers skip a line that a crash has cut short.

/** The last entry of each write has the node's journal cursor. */
export type StoredEntry = JournalEntry & { cursor?: string };

export const fileMode = 0o600;

const chunkBytes = 64 * 1024;
const newline = 0x0a;

function ignoreMissing(error: unknown): undefined {
  if (errnoOf(error) !== "ENOENT") throw error;
  return undefined;
}

/** Returns 0 if the file does not exist. */
async function sizeOf(path: string): Promise<number> {
  return (await stat(path).catch(ignoreMissing))?.size ?? 0;
}

export function openIfExists(path: string): Promise<FileHandle | undefined> {
  return open(path).catch(ignoreMissing);
}

/** Yields the entries of a file, newest first, in groups. */
export async function* entriesBackwards(file: FileHandle): AsyncGenerator<StoredEntry[]> {
  let rest = Buffer.alloc(0);
  for (let end = (await file.stat()).size; end > 0; end -= chunkBytes) {
    const start = Math.max(0, end - chunkBytes);
    const { buffer } = await file.read(Buffer.alloc(end - start), { position: start });
    const bytes = Buffer.concat([buffer, rest]);
    const firstBreak = bytes.indexOf(newline);
    const from = start === 0 ? 0 : firstBreak === -1 ? bytes.length : firstBreak;
    rest = bytes.subarray(0, from);
    yield bytes.toString("utf8", from).split("\n").flatMap(parseEntry).toReversed();
  }
}

function parseEntry(line: string): StoredEntry[] {
  if (line === "") return [];
  try {
    const entry = JSON.parse(line) as StoredEntry;
    const texts = [entry.boot, entry.identifier, entry.message];
    const numbers = [entry.sequence, entry.atMs, entry.priority];
    return texts.every((each) => typeof each === "string") && numbers.every(Number.isInteger) ? [entry] : [];
  } catch {
    return [];
  }
}

/** Returns the newest whole lines that fit into `maxBytes`. */
export function newestLines(lines: Buffer, maxBytes: number): Buffer {
  if (lines.length <= maxBytes) return lines;
  const lineBreak = lines.indexOf(newline, lines.length - maxBytes - 1);
  return lines.subarray(lineBreak === -1 ? lines.length : lineBreak + 1);
}

/** Removes the oldest lines of a file that exceeds `maxBytes`. */
export async function shrink(path: string, maxBytes: number): Promise<void> {
  if ((await sizeOf(path)) <= maxBytes) return;
  const lines = newestLines(await readFile(path), maxBytes);
  await replaceWithAsync(path, (draft) => writeFile(draft, lines, { mode: fileMode }), `${path}.new`);
}
