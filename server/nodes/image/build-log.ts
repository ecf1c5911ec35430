import { createWriteStream, type WriteStream } from "node:fs";
import { closeFile } from "./archive-modes.ts";
import { buildLogHeader } from "./store-areas.ts";

/** Opens the log of a build. Only its owner can read it, because a definition's script can print the content of private files. */
export function openBuildLog(file: string, flags: "w" | "a" = "w"): WriteStream {
  closeFile(file);
  const log = createWriteStream(file, { flags, mode: 0o600 });
  // On a full disk the log is lost, and the build reports the cause itself.
  log.on("error", () => undefined);
  log.write(buildLogHeader);
  return log;
}
