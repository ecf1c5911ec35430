import { fstatSync, read, readFileSync } from "node:fs";
import type { Readable } from "node:stream";
import { promisify } from "node:util";
import { AppError } from "../../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";

/** The standard input of `provision exec`, of which every node gets a complete copy. */
export type ExecInput = {
  /** Returns the input from its first byte. */
  read: () => AsyncIterable<Buffer>;
  /** Returns how many bytes no other program can read any more, and stops reading. */
  close: () => number;
};

/** Returns this process's standard input, or undefined if it is a terminal. */
export function standardInput(): ExecInput | undefined {
  const stats = fstatSync(0);
  // Node's process.stdin is silently empty for a disk or a directory.
  if (stats.isFile() || stats.isBlockDevice() || stats.isDirectory()) return fileInput();
  return process.stdin.isTTY ? undefined : pipeInput(process.stdin);
}

/** Reads without moving the file's offset, so that a shell loop around the command still gets its remaining lines. */
function fileInput(): ExecInput {
  const start = Number(/^pos:\s*(\d+)/.exec(readFileSync("/proc/self/fdinfo/0", "utf8"))?.[1]);
  return {
    async *read() {
      for (let position = start; ;) {
        const { buffer, bytesRead } = await promisify(read)(0, Buffer.alloc(65_536), 0, 65_536, position);
        if (bytesRead === 0) return;
        position += bytesRead;
        yield buffer.subarray(0, bytesRead);
      }
    },
    close: () => 0,
  };
}

/**
 * Reads only as fast as the fastest node does, so that a pipe which never ends delays no command. All data stays in memory,
 * because a node may start after the others have finished.
 */
function pipeInput(pipe: Readable): ExecInput {
  const source = pipe[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>;
  const chunks: Promise<Buffer | undefined>[] = [];
  let bytes = 0;
  const next = async (): Promise<Buffer | undefined> => {
    const { value } = await source.next();
    bytes += value?.length ?? 0;
    if (bytes > limits.execInputBytes)
      throw new AppError(
        "invalid",
        `it ${exceedsLimit(limits.execInputBytes, "bytes")} for a pipe; redirect a file instead`,
      );
    return value;
  };
  return {
    async *read() {
      for (let at = 0; ; at += 1) {
        const chunk = await (chunks[at] ??= next());
        if (chunk === undefined) return;
        yield chunk;
      }
    },
    close() {
      pipe.destroy();
      return bytes;
    },
  };
}
