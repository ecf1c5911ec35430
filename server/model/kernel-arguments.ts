import { clipped, exceedsLimit, limits } from "../lib/limits.ts";

/** `name="two words"` or `"name=two words"`, the forms in which the kernel removes the quotes (next_arg() in lib/cmdline.c). */
const quoted = /^(?:[^ "=]+=)?"[^"]*"$/;

/** Returns why the text is not one kernel argument that every loader passes on as such, or undefined if it is. */
export function kernelArgumentError(text: string): string | undefined {
  const reason = reasonAgainst(text);
  return reason === undefined ? undefined : `${JSON.stringify(clipped(text, 80))} ${reason}`;
}

function reasonAgainst(text: string): string | undefined {
  if (text.length > limits.kernelCommandLine)
    return `${exceedsLimit(limits.kernelCommandLine, "characters")} for the kernel command line`;
  if (!/^[ -~]+$/.test(text) || (text.includes(" ") && !quoted.test(text)))
    return 'is not one kernel argument: use printable ASCII, with spaces only in the form name="two words"';
  if (text.split('"').length % 2 === 0)
    return "has an unmatched double quote, which would swallow the following arguments";
  if (text === "--") return "would make the kernel ignore the following arguments";
  // iPXE has no quoting: it splits a line at spaces, looks for operators and expands settings (core/exec.c).
  if (text.includes("${")) return "must not contain ${…}, which iPXE would expand";
  if (text.includes("  ")) return "must not contain consecutive spaces, which iPXE would merge";
  const words = text.split(" ");
  if (words.some((word) => word.startsWith("#")))
    return "must not have a word that starts with #, which iPXE would read as a comment";
  const operator = words.find((word) => word === ";" || word === "||" || word === "&&");
  return operator === undefined
    ? undefined
    : `must not have ${operator} as a word, which iPXE would read as the end of the command`;
}

/** Returns the errors of stored arguments, which an earlier release may have accepted. Boots omit these arguments. */
export function ignoredArgumentErrors(stored: readonly string[]): string[] {
  return stored.flatMap((text) => kernelArgumentError(text) ?? []).map((error) => `${error}; it is ignored`);
}

/** Returns an argument without the quotes that the kernel would remove. */
export function withoutQuotes(argument: string): string {
  return quoted.test(argument) ? argument.replaceAll('"', "") : argument;
}

/** Returns the number of characters that the arguments add to a command line, each with a space. */
export function argumentsLength(list: readonly string[]): number {
  return list.reduce((sum, argument) => sum + argument.length + 1, 0);
}
