import { createHash } from "node:crypto";
import { lstatSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";

/** Describes every path below `root` by its type, mode, owner and checksum or link target. */
export function describeTree(root: string, skip?: RegExp): Record<string, string> {
  const tree: Record<string, string> = {};
  const visit = (directory: string): void => {
    for (const name of readdirSync(join(root, directory)).toSorted()) {
      const path = join(directory, name);
      if (skip?.test(path) === true) continue;
      const file = join(root, path);
      const stats = lstatSync(file);
      const checksum = stats.isFile() ? createHash("sha256").update(readFileSync(file)).digest("hex") : "";
      const content = stats.isSymbolicLink() ? `-> ${readlinkSync(file)}` : checksum;
      tree[path] = `${stats.mode.toString(8)} ${stats.uid}:${stats.gid} ${content}`;
      if (stats.isDirectory()) visit(path);
    }
  };
  visit("/");
  return tree;
}

/** Lists the paths that were added, removed or changed between two descriptions. */
export function treeChanges(before: Record<string, string>, after: Record<string, string>): string[] {
  return [...new Set([...Object.keys(before), ...Object.keys(after)])]
    .filter((path) => before[path] !== after[path])
    .toSorted()
    .map((path) => `${path in before ? (path in after ? "changed" : "removed") : "added"} ${path}`);
}
