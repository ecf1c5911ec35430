import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { execa } from "execa";
import { appendHashTree } from "../../../server/nodes/image/verity.ts";
import type { RootVerity } from "../../../server/state/model/root-verity.ts";

/** Creates an uncompressed root file with the files a to d. Each has 1 MB, and ends with a line such as `end of a`. */
export async function smallRootFile(file: string): Promise<RootVerity> {
  const tree = `${file}.tree`;
  mkdirSync(tree);
  for (const name of ["a", "b", "c", "d"])
    writeFileSync(`${tree}/${name}`, `${`${name}\n`.repeat(500_000)}end of ${name}\n`);
  await execa("mksquashfs", [tree, file, "-noD", "-no-fragments", "-quiet", "-no-progress"]);
  rmSync(tree, { recursive: true });
  return await appendHashTree(file, new AbortController().signal);
}

/** Inverts one byte in place. A second call restores it. */
export async function flipByte(file: string, position: number): Promise<void> {
  await using handle = await open(file, "r+");
  const { buffer } = await handle.read(Buffer.alloc(1), 0, 1, position);
  await handle.write(Uint8Array.of(~buffer.readUInt8()), 0, 1, position);
}
