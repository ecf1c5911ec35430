import { readFileSync, statSync } from "node:fs";
import path from "node:path";
import { commonImageFiles } from "../../paths.ts";
import type { Tree } from "./foreign-tree.ts";
import { decompressed } from "./initrd/compression.ts";
import { commonInitrdPlace } from "./initrd/initrd.ts";
import { entriesBelow } from "./walk.ts";

/** Lists the programs that the initrd may copy onto the root, one relative path per line (reuse-programs.sh). */
export const reusableListPlace = "/usr/lib/provision/programs-in-initrd";

/** Returns the regular files of a tree that a boot reads, as relative paths in the order of images/common/boot-files. */
export function bootFiles(tree: Tree): string[] {
  const list = readFileSync(path.join(commonImageFiles, "boot-files"), "utf8");
  const words = list.replaceAll(/#.*/g, "").match(/\S+/g) ?? [];
  const patterns = words.map(
    (word) => new RegExp(`(?:^|/)${word.replaceAll(".", String.raw`\.`).replaceAll("*", "[^/]*")}$`),
  );
  return (
    entriesBelow(tree.root)
      // Other characters would need quoting in the lists that these names go into.
      .filter(({ name, directory }) => !directory && /^(?:etc|usr)\/[\w@+./-]+$/.test(name))
      .map(({ name }) => ({ name, rank: patterns.findIndex((pattern) => pattern.test(name)) }))
      .filter(({ name, rank }) => rank !== -1 && tree.linkTarget(`/${name}`) === undefined)
      .toSorted((left, right) => left.rank - right.rank)
      .map(({ name }) => name)
  );
}

/** Records which programs and libraries of a boot have the same path, mode and contents in the tree and in its common initrd. */
export function listReusablePrograms(tree: Tree): void {
  const common = tree.read(commonInitrdPlace);
  // A tree with an initrd of its own may have inherited a list.
  if (common === undefined) return tree.remove(reusableListPlace);
  const inInitrd = filesOfArchive(decompressed(common, commonInitrdPlace));
  const identical = bootFiles(tree).filter((name) => {
    const [copy, file] = [inInitrd.get(name), tree.file(`/${name}`)];
    if (file === undefined || copy?.content.toString("latin1", 0, 4) !== "\u007fELF") return false;
    const { mode, size } = statSync(file);
    return mode === copy.mode && size === copy.content.length && readFileSync(file).equals(copy.content);
  });
  tree.write(reusableListPlace, identical.map((name) => `${name}\n`).join(""));
}

/** Returns the entries of a "newc" cpio archive by their relative paths, up to the first that is not valid. */
function filesOfArchive(archive: Buffer): Map<string, { mode: number; content: Buffer }> {
  const headerBytes = 110;
  const aligned = (offset: number): number => Math.ceil(offset / 4) * 4;
  const files = new Map<string, { mode: number; content: Buffer }>();
  let at = 0;
  const field = (index: number): number =>
    Number.parseInt(archive.toString("latin1", at + 6 + 8 * index, at + 14 + 8 * index), 16);
  while (/^070701[\da-f]{104}$/i.test(archive.toString("latin1", at, at + headerBytes))) {
    const [mode, bytes, nameEnd] = [field(1), field(6), at + headerBytes + field(11)];
    const name = archive.toString("utf8", at + headerBytes, nameEnd - 1).replace(/^\.\//, "");
    files.set(name, { mode, content: archive.subarray(aligned(nameEnd), aligned(nameEnd) + bytes) });
    at = aligned(aligned(nameEnd) + bytes);
  }
  return files;
}
