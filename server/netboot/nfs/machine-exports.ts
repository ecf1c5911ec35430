// The exports of the kernel's server that are not the head's.
import { globSync } from "node:fs";
import path from "node:path";
import { readOrEmpty } from "../../base/os/files.ts";
import { readExportsFile } from "./kernel-exports.ts";

/** `place` is a file and a line number, or undefined for an export that only the running server has. */
export type OtherExport = { path: string; text: string; place: string | undefined };

/** The files are elsewhere in tests. `own` is the head's file in /etc/exports.d, and `table` has the exports of the running server. */
export type ExportFiles = { own: string; main?: string; table?: string };

/** Returns the administrator's exports. Those in files count even while the server is stopped. */
export function otherExports(files: ExportFiles): OtherExport[] {
  const { own, main = "/etc/exports", table = "/var/lib/nfs/etab" } = files;
  const others = globSync(path.join(path.dirname(own), "*.exports")).filter((file) => file !== own);
  const configured = [main, ...others.toSorted()].flatMap((file) =>
    linesOf(file).map(({ number, ...line }) => ({ ...line, place: `${file}:${number}` })),
  );
  const ours = new Set(readExportsFile(own).map((entry) => `${entry.path} ${entry.client}`));
  const live = linesOf(table)
    .filter(({ text }) => !ours.has(text.replace(/\(.*/, "")))
    .map((line) => ({ path: line.path, text: line.text, place: undefined }));
  return [...configured, ...live];
}

/**
 * Returns the export that replaces the server's root. rpc.mountd then shows no other path to any client, whichever clients that export
 * names (v4root_needed in support/export/xtab.c of nfs-utils).
 */
export function replacedRoot(exports: readonly OtherExport[]): OtherExport | undefined {
  return exports.find(({ text }) => /[(,-]fsid=(?:0+|root)(?:[,) ]|$)/.test(text));
}

/** Returns the entries of a file in the format of exports(5), in which a backslash continues a line. */
function linesOf(file: string): { number: number; path: string; text: string }[] {
  let next = 1;
  return readOrEmpty(file)
    .split(/(?<!\\)\n/)
    .flatMap((entry) => {
      const number = next;
      next += entry.split("\n").length;
      const text = entry
        .replaceAll(/(?<!\S)#.*/g, "")
        .replaceAll(/(?:\\\n|\s)+/g, " ")
        .trim();
      const [directory] = /^"[^"]*"|^\S+/.exec(text) ?? [];
      return directory === undefined ? [] : [{ number, path: directory, text }];
    });
}
