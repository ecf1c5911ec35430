import { createHash } from "node:crypto";
import {
  type Stats,
  closeSync,
  lstatSync,
  lutimesSync,
  openSync,
  readFileSync,
  readlinkSync,
  readSync,
} from "node:fs";
import path from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import { attributesText } from "./file-attributes.ts";
import { entriesBelow } from "./walk.ts";

/** All files are read into this buffer, because a new one for each of thousands keeps the garbage collector busy. */
const piece = Buffer.allocUnsafeSlow(256 * 1024);

export type TreeMeasure = {
  /** SHA-256 of all that a node can see of the tree. */
  digest: string;
  /** The same with extended attributes, and without times. */
  contentDigest: string;
  /** Bytes of file contents, each file once however many names it has. */
  bytes: number;
};

/**
 * Sets no file's time later than `epochSeconds` and measures the tree. Build time is the one thing that would otherwise
 * differ between two builds from the same packages.
 */
export async function sealTree(
  root: string,
  epochSeconds: number,
  onProgress: (share: number) => void,
  signal: AbortSignal,
): Promise<TreeMeasure> {
  // The tree's own directory comes first.
  const entries = [".", ...entriesBelow(root).map((entry) => entry.name)];
  const [hash, contentHash] = [createHash("sha256"), createHash("sha256")];
  const seen = new Set<number>();
  let bytes = 0;
  for (const [index, entry] of entries.entries()) {
    signal.throwIfAborted();
    const place = path.join(root, entry);
    const stat = lstatSync(place);
    const seconds = Math.min(epochSeconds, Math.floor(stat.mtimeMs / 1000));
    const content = stat.isFile() ? `file ${await digestOf(place, signal)}` : specialContent(place, stat);
    // After the content was read, or the access would be later again.
    if (stat.mtimeMs / 1000 > epochSeconds) lutimesSync(place, epochSeconds, epochSeconds);
    hash.update(
      `${stat.mode.toString(8)} ${stat.uid} ${stat.gid} ${seconds} ${content} ${JSON.stringify(entry)}\n`,
    );
    const timeless = entry === "etc/shadow" && stat.isFile() ? shadowWithoutDates(place) : content;
    contentHash.update(
      `${stat.mode} ${stat.uid} ${stat.gid} ${timeless} ${attributesText(place)} ${JSON.stringify(entry)}\n`,
    );
    if (stat.isFile() && !seen.has(stat.ino)) {
      seen.add(stat.ino);
      bytes += stat.size;
    }
    if (index % 100 === 0) {
      onProgress(index / entries.length);
      // Ctrl-C is to be heard.
      await turn();
    }
  }
  return { digest: hash.digest("hex"), contentDigest: contentHash.digest("hex"), bytes };
}

/** An account without a password has the day of the build as the date of its last password (shadow(5)). */
function shadowWithoutDates(place: string): string {
  return JSON.stringify(readFileSync(place, "latin1").replaceAll(/^([^:\n]+:[!*]+):[1-9]\d*:/gm, "$1::"));
}

async function digestOf(place: string, signal: AbortSignal): Promise<string> {
  const hash = createHash("sha256");
  using stack = new DisposableStack();
  const descriptor = stack.adopt(openSync(place, "r"), closeSync);
  for (let count = 1; ; count += 1) {
    const bytes = readSync(descriptor, piece);
    if (bytes === 0) return hash.digest("hex");
    hash.update(piece.subarray(0, bytes));
    if (count % 100 === 0) await turn();
    signal.throwIfAborted();
  }
}

function specialContent(place: string, stat: Stats): string {
  if (stat.isSymbolicLink()) return `link ${JSON.stringify(readlinkSync(place))}`;
  if (stat.isCharacterDevice() || stat.isBlockDevice()) return `device ${stat.rdev}`;
  return "-";
}
