import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import path from "node:path";
import { replaceFile } from "../../base/os/files.ts";
import type { Command } from "../../base/os/processes.ts";

/** One line of exports(5). */
export type ExportEntry = { path: string; client: string; options: string };

/** Keeps a command line far below the kernel's limit. */
const entriesPerCommand = 1000;

/** Returns the entries of the head's own exports file. */
export function readExportsFile(file: string): ExportEntry[] {
  const text = existsSync(file) ? readFileSync(file, "utf8") : "";
  return [...text.matchAll(/^(\S+) (\S+)\((\S+)\)$/gm)].map(([, path = "", client = "", options = ""]) => ({
    path,
    client,
    options,
  }));
}

/** Replaces the exports file atomically. Without entries, removes it. */
export function writeExportsFile(file: string, entries: readonly ExportEntry[]): void {
  if (entries.length === 0) {
    rmSync(file, { force: true });
    return;
  }
  mkdirSync(path.dirname(file), { recursive: true });
  replaceFile(file, entries.map((entry) => `${entry.path} ${entry.client}(${entry.options})\n`).join(""));
}

/** Returns the entries whose client and path are not among `others`. */
export function entriesWithout(
  entries: readonly ExportEntry[],
  others: readonly ExportEntry[],
): ExportEntry[] {
  const targets = new Set(others.map(targetOf));
  return entries.filter((entry) => !targets.has(targetOf(entry)));
}

export function exportCommands(entries: readonly ExportEntry[]): Command[] {
  return [...Map.groupBy(entries, ({ options }) => options)].flatMap(([options, same]) =>
    commands(["-o", options], same),
  );
}

export function unexportCommands(entries: readonly ExportEntry[]): Command[] {
  return commands(["-u"], entries);
}

function commands(flags: readonly string[], entries: readonly ExportEntry[]): Command[] {
  const batches = Map.groupBy(entries, (_, index) => Math.floor(index / entriesPerCommand));
  return [...batches.values()].map((batch) => ({
    file: "exportfs",
    args: [...flags, ...batch.map(targetOf)],
  }));
}

function targetOf(entry: ExportEntry): string {
  return `${entry.client}:${entry.path}`;
}
