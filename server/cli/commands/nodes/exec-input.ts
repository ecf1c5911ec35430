import { fstatSync, read, readFileSync, statSync } from "node:fs";
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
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

/** A node starts one process for each piece. */
const pieceBytes = 2 ** 20;

/** Ctrl-C also ends the program that writes the pipe. The signal must be handled before that looks like the end of the input. */
const interruptMs = 200;

/** Returns this process's standard input, or undefined if it is a terminal or /dev/null. */
export function standardInput(): ExecInput | undefined {
  const stats = fstatSync(0);
  // Node's process.stdin is silently empty for a disk or a directory.
  if (stats.isFile() || stats.isBlockDevice() || stats.isDirectory()) return fileInput();
  const isNull = stats.isCharacterDevice() && stats.rdev === statSync("/dev/null").rdev;
  return isNull || process.stdin.isTTY ? undefined : pipeInput(process.stdin);
}

/** Reads without moving the file's offset, so that a shell loop around the command still gets its remaining lines. */
function fileInput(): ExecInput {
  const start = Number(/^pos:\s*(\d+)/.exec(readFileSync("/proc/self/fdinfo/0", "utf8"))?.[1]);
  return {
    async *read() {
      for (let position = start; ;) {
        const { buffer, bytesRead } = await promisify(read)(
          0,
          Buffer.alloc(pieceBytes),
          0,
          pieceBytes,
          position,
        );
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
    const { value: first } = await source.next();
    if (first === undefined) return await sleep(interruptMs, undefined);
    // The request for a whole piece also makes the stream read that far ahead.
    const rest = (pipe.read(pieceBytes) ?? pipe.read(pipe.readableLength)) as Buffer | null;
    const value = rest === null ? first : Buffer.concat([first, rest]);
    bytes += value.length;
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
