import { appendFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { limits } from "../../base/lib/limits.ts";
import { rotateLog } from "../../base/os/files.ts";

/** Appends to a console log, which consists of the file and its predecessor `FILE.1`. The oldest output is dropped. */
export function appendConsoleLog(file: string, bytes: Buffer): void {
  const fileBytes = limits.consoleLogBytes / 2;
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  rotateLog(file, fileBytes, bytes.length);
  appendFileSync(file, bytes.subarray(-fileBytes), { mode: 0o600 });
}

export function readConsoleLog(file: string): Buffer {
  return Buffer.concat(
    [`${file}.1`, file].filter((each) => existsSync(each)).map((each) => readFileSync(each)),
  );
}
