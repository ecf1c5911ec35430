import { createCipheriv } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { appendHashTree } from "../../../server/nodes/image/verity.ts";

export type TestRootFile = { content: Buffer; rootHash: string; dataBytes: number; bytes: number };

/** Returns blocks of arbitrary data, followed by the hash tree that veritysetup computes for them. Each `seed` gives other data. */
export async function testRootFile(directory: string, blocks: number, seed = 0): Promise<TestRootFile> {
  const file = join(directory, `root-${seed}`);
  const cipher = createCipheriv("aes-128-ctr", Buffer.alloc(16, seed), Buffer.alloc(16));
  writeFileSync(file, cipher.update(Buffer.alloc(blocks * 4096)));
  const verity = await appendHashTree(file, new AbortController().signal);
  const content = readFileSync(file);
  return { ...verity, content, bytes: content.length };
}

/** Returns a copy with one bit changed. */
export function flipped(content: Buffer, offset: number): Buffer {
  const copy = Buffer.from(content);
  copy.writeUInt8(content.readUInt8(offset) ^ 1, offset);
  return copy;
}
