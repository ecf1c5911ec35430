import { hash } from "node:crypto";
import { readFileSync, statSync, utimesSync } from "node:fs";
import { orUndefined } from "../../../base/lib/errors.ts";
import { checkOutput, writeOutput } from "../../output-file.ts";
import type { Run } from "../../run.ts";

// A regular export to one file must not leave a copy each time, so it has to recognize an earlier export. A checksum in the text would make
// the file differ from the standard output, and not every format has comments. So the checksum is the fraction of the second in the file's
// time of modification, which every edit replaces. Where that time is lost, the only effect is a needless copy.

/** The checksum counts in steps of 10 microseconds, because `utimes` rounds to one. */
const stepsPerSecond = 100_000;

/** Writes an export. An existing file is kept beside it, unless that is an unedited export. @throws AppError */
export function writeExport(run: Run, file: string, text: string, { isSecret = false } = {}): void {
  const mustKeep = (path: string): boolean => orUndefined(() => holdsEdits(path, text)) ?? true;
  const { path, isStream } = checkOutput(run, file, { isText: true });
  const kept = writeOutput(run, file, text, { isSecret, mustKeep });
  if (kept !== undefined) run.terminal.err(`kept the previous ${file} as ${kept}`);
  if (isStream) return;
  const now = Date.now() / 1000;
  const fraction = checksumOf(text) / stepsPerSecond;
  orUndefined(() => utimesSync(path, now, Math.floor(now - fraction) + fraction));
}

function holdsEdits(path: string, text: string): boolean {
  const former = readFileSync(path, "utf8");
  const steps = Math.round((statSync(path).mtimeMs / 1000) * stepsPerSecond) % stepsPerSecond;
  return former !== "" && former !== text && steps !== checksumOf(former);
}

/** The result is never 0, which is the fraction of every file on a file system that stores whole seconds. */
function checksumOf(text: string): number {
  return 1 + (hash("sha256", text, "buffer").readUInt32BE() % (stepsPerSecond - 1));
}
