import { createReadStream, statSync } from "node:fs";
import { decodeText } from "../base/lib/decode-text.ts";
import { AppError, errnoOf, messageOf } from "../base/lib/errors.ts";
import { exceedsLimit, limits } from "../base/lib/limits.ts";

/** Returns the name of a file argument for messages. */
export function inputName(file: string): string {
  return file === "-" ? "standard input" : file;
}

/** Reads a file named on the command line, up to the size limit; `-` is standard input. @throws AppError */
export async function readInputFile(file: string): Promise<Buffer> {
  const checkSize = (bytes: number): void => {
    if (bytes > limits.inputFileBytes)
      throw new AppError("invalid", `${inputName(file)} ${exceedsLimit(limits.inputFileBytes, "bytes")}`);
  };
  try {
    if (file !== "-") checkSize(statSync(file).size);
    // A stream waits for a slow pipe, where readFileSync(0) fails with EAGAIN, and lets the limit stop an endless one.
    const stream: AsyncIterable<Buffer> = file === "-" ? process.stdin : createReadStream(file);
    const chunks: Buffer[] = [];
    let size = 0;
    for await (const chunk of stream) {
      size += chunk.length;
      checkSize(size);
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  } catch (error) {
    if (error instanceof AppError) throw error;
    const code = errnoOf(error) === "ENOENT" ? "not-found" : "environment";
    throw new AppError(code, `cannot read ${inputName(file)}: ${messageOf(error)}`, { cause: error });
  }
}

/** Reads a cluster file named on the command line; `-` is standard input. @throws AppError */
export async function readClusterFile(file: string): Promise<string> {
  return readTextFile(file, (await import("../base/lib/decode-yaml.ts")).decodeYaml);
}

/** Reads a text file that must not be empty. @throws AppError */
export async function readTextFile(
  file: string,
  decode: (bytes: Buffer, name: string) => string = decodeText,
): Promise<string> {
  const text = decode(await readInputFile(file), inputName(file));
  if (text.trim() === "") throw new AppError("invalid", `${inputName(file)} is empty`);
  return text;
}
