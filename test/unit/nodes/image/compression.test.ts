import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { decompressed } from "../../../../server/nodes/image/initrd/compression.ts";

const megabyte = execFileSync("xz", ["-0"], { input: Buffer.alloc(1_000_000, "module") });

test("a module above 100 MB is decompressed", () => {
  // xz joins the contents of streams that follow each other.
  const file = Buffer.concat(Array.from({ length: 104 }, () => megabyte));
  assert.equal(decompressed(file, "nvidia.ko.xz").length, 104_000_000);
});

test("a damaged module is reported with the reason, and without its contents", () => {
  assert.throws(() => decompressed(Buffer.concat([megabyte, megabyte.subarray(0, 40)]), "nvidia.ko.xz"), {
    message: /^cannot decompress nvidia\.ko\.xz in the image: xz: .{1,100}$/,
  });
});
