import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Flags of `add-node` and `set-node` for an argument with spaces, and a console on which the kernel reports it. */
export const quotedArgumentFlags = ["console=ttyS0", "loglevel=6", 'note="two words"'].flatMap((argument) => [
  "--kernel-argument",
  argument,
]);

/** Returns true if the kernel of a firmware machine has parsed that argument as one, and has removed its quotes. */
export function receivedQuotedArgument(directory: string, mac: string): boolean {
  const log = readFileSync(join(directory, mac, "console.log"), "latin1");
  return /Unknown kernel command line parameters "[^"\n]*\bnote=two words[ "]/.test(log);
}
