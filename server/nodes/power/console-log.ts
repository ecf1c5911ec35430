import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { stateArea } from "../../state/store/head-areas.ts";
import { claim, claimPaths } from "../../base/os/ownership.ts";
import { limits } from "../../base/lib/limits.ts";
import { rotateLog } from "../../base/os/files.ts";

/** Reserves the two files of a console log. @throws AppError("conflict") if one of them is foreign */
export function claimConsoleLog(file: string): void {
  claim(stateArea(dirname(file), "consoles"));
  claimPaths(dirname(file), [basename(file), `${basename(file)}.1`]);
}

/** Appends to a console log, which consists of the file and its predecessor `FILE.1`. The oldest output is dropped. */
export function appendConsoleLog(file: string, bytes: Buffer): void {
  const fileBytes = limits.consoleLogBytes / 2;
  if (!existsSync(file)) claimConsoleLog(file);
  rotateLog(file, fileBytes, bytes.length);
  appendFileSync(file, bytes.subarray(-fileBytes), { mode: 0o600 });
}

/** @throws AppError("conflict") if a foreign file keeps the head from writing the log */
export function readConsoleLog(file: string): Buffer {
  if (existsSync(file) || existsSync(`${file}.1`)) claimConsoleLog(file);
  return Buffer.concat(
    [`${file}.1`, file].filter((each) => existsSync(each)).map((each) => readFileSync(each)),
  );
}
