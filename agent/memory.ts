import { readlinkSync, realpathSync } from "node:fs";
import { readText } from "./probes/system.ts";

const checkIntervalMs = 30_000;

/** An idle agent touches less of its program's files than this. */
const mappedLimitKiB = 32 * 1024;

/** madvise(2); the same on amd64 and arm64. */
const MADV_DONTNEED = 4;

/**
 * Keeps the code that Node runs only at start-up, or for a burst of work, out of the agent's resident memory. The pages stay in the
 * page cache until the kernel needs the memory, and are mapped again on their next use.
 */
export function releaseUnusedCode(): void {
  const program = nodeProgram();
  setInterval(() => {
    const mappedKiB = Number(/^RssFile:\s+(\d+)/m.exec(readText("/proc/self/status") ?? "")?.[1]);
    if (mappedKiB > mappedLimitKiB) unmap(cleanRanges(readText("/proc/self/smaps") ?? "", program));
  }, checkIntervalMs).unref();
}

/** Returns the path of Node's executable. If Node was started as `ld.so node`, the kernel and `process.execPath` name the loader. */
export function nodeProgram(): string {
  const started = readlinkSync("/proc/self/exe");
  return /\/ld-[^/]*\.so[.\d]*$/.test(started) ? realpathSync(process.argv0) : started;
}

type Range = { start: bigint; end: bigint };

/** Returns the read-only mappings of a file that have no private page. Dropping one that has, such as relocated data, would corrupt the process. */
export function cleanRanges(smaps: string, file: string): Range[] {
  return smaps.split(/^(?=[0-9a-f]+-[0-9a-f]+ )/m).flatMap((mapping) => {
    const [, start, end, path] = /^(\w+)-(\w+) r-[x-]p \S+ \S+ \S+ +(.*)/.exec(mapping) ?? [];
    const isClean = /^Anonymous: +0 kB$/m.test(mapping) && /^Swap: +0 kB$/m.test(mapping);
    return path === file && isClean ? [{ start: BigInt(`0x${start}`), end: BigInt(`0x${end}`) }] : [];
  });
}

function unmap(ranges: readonly Range[]): void {
  try {
    const { functions, lib } = process.getBuiltinModule("node:ffi").dlopen("libc.so.6", {
      madvise: { arguments: ["u64", "u64", "i32"], return: "i32" },
    });
    for (const { start, end } of ranges) functions.madvise(start, end - start, MADV_DONTNEED);
    lib.close();
  } catch {
    // The image has another C library. The agent works all the same.
  }
}
