import { execa } from "../../base/os/execa.ts";
import { pinnedNode, workerEntryPoints } from "../../paths.ts";

/** A directory server that does not respond must not block its service for ever. */
const limitSeconds = 30;

/** The start of the command line of library-query.ts. */
export const libraryQuery = [pinnedNode, workerEntryPoints.accountQuery] as const;

/**
 * Runs a command that queries accounts, and returns its output. Arguments and output are Latin-1, like all account data.
 * @throws Error if the command fails or takes too long
 */
export async function runQuery(
  command: readonly string[],
  keys: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  const words = keys.map((key) => Buffer.from(key, "latin1").toString());
  const result = await execa("timeout", [String(limitSeconds), ...command, ...words], {
    reject: false,
    stdin: "ignore",
    encoding: "latin1",
    stripFinalNewline: false,
    cancelSignal: signal,
  });
  // getent exits with 2 if a key was not found.
  if (result.exitCode === 0 || result.exitCode === 2) return result.stdout;
  if (result.exitCode === 124) throw new Error(`no response within ${limitSeconds} s`);
  throw new Error(`the query failed: ${result.stderr.trim() || (result.signal ?? result.exitCode)}`);
}

/** Returns the UIDs that own a directory in one of `roots`, or in a directory of root there, such as /home/DOMAIN. */
export async function directoryOwners(roots: readonly string[], signal: AbortSignal): Promise<number[]> {
  // find fails if a root is missing, but still prints the others.
  const script = String.raw`find -H "$@" -mindepth 1 -maxdepth 2 -type d ! -uid 0 -printf '%U\n' -prune | sort -u`;
  const output = await runQuery(["sh", "-c", script, "sh", ...roots], [], signal);
  return (output.match(/\d+/g) ?? []).map(Number);
}
