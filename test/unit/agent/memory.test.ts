import assert from "node:assert/strict";
import { readFileSync, realpathSync } from "node:fs";
import { test } from "node:test";
import { execa } from "execa";
import { cleanRanges } from "../../../agent/memory.ts";

function mapping(range: string, mode: string, path: string, { anonymous = 0, swap = 0 } = {}): string {
  return `${range} ${mode} 00000000 00:1f 42     ${path}\nRss:    64 kB\nAnonymous:    ${anonymous} kB\nSwap:    ${swap} kB\nVmFlags: rd\n`;
}

test("only read-only mappings of the program without private pages are released", () => {
  const smaps = [
    mapping("1000-2000", "r-xp", "/bin/node"),
    mapping("2000-3000", "r--p", "/bin/node", { anonymous: 4 }),
    mapping("3000-4000", "r--p", "/bin/node", { swap: 4 }),
    mapping("4000-5000", "rw-p", "/bin/node"),
    mapping("5000-6000", "r-xp", "/lib/libc.so.6"),
    mapping("6000-7000", "r--p", ""),
  ].join("");
  assert.deepEqual(cleanRanges(smaps, "/bin/node"), [{ start: 0x1000n, end: 0x2000n }]);
});

test("Node's executable is found when the dynamic loader has started it", async () => {
  const loader = /\/\S*\/ld-\S+$/m.exec(readFileSync("/proc/self/maps", "utf8"))?.[0] ?? assert.fail();
  const script = `import("${import.meta.resolve("../../../agent/memory.ts")}").then((memory) => console.log(memory.nodeProgram()))`;
  assert.equal(
    (await execa(loader, [process.execPath, "-e", script])).stdout,
    realpathSync(process.execPath),
  );
});
