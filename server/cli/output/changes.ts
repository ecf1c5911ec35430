import { escapeControls } from "../../../common/escape-controls.ts";
import { foldNames, namesOf } from "../../../common/fold-names.ts";
import { isEntryLine, markedLines } from "../../state/model/plan-text.ts";
import { noNodeText } from "../../state/model/node-range.ts";
import type { ChangeResponse } from "../../state/model/responses/changes.ts";
import type { Run } from "../run.ts";
import type { Terminal } from "./terminal.ts";

/** Maximum number of lines that an action prints, one for each node. --json prints them all. */
const maxLines = 50;

/** The word before the changed names: after a change, and after a dry run. */
type Verb = { done: string; wouldBe: string };

const styles = { added: "green", removed: "red", changed: "yellow" } as const;

/** Prints the lines of a plan in the color of each change. */
export function printPlanLines(terminal: Terminal, lines: readonly string[], indent = ""): void {
  for (const { text, change } of markedLines(lines))
    terminal.out(indent + (change === undefined ? text : terminal.paint(styles[change], text)));
}

/**
 * Prints the lines of a change, then the changed names as a range. Prints failures to standard error, grouped by reason.
 * @returns the exit status: 1 if anything failed
 */
export function reportChange(run: Run, verb: Verb, response: ChangeResponse): number {
  const { terminal, givenRange } = run;
  const { changed, unchanged, failed, lines } = response;
  if (run.options.json === true) run.json(response);
  else printChange(terminal, verb, response);
  for (const [message, failures] of Map.groupBy(failed, (failure) => failure.message))
    terminal.err(`failed: ${namesOf(failures)}: ${message}`);
  const isEmpty = [changed, unchanged, failed, lines].every(({ length }) => length === 0);
  if (isEmpty && givenRange !== undefined)
    terminal.err(`provision: ${noNodeText(givenRange)} for this command; nothing was changed`);
  return failed.length > 0 ? 1 : 0;
}

function printChange(terminal: Terminal, verb: Verb, response: ChangeResponse): void {
  const { lines, changed, unchanged, dryRun, warnings = [] } = response;
  // A plan is printed in full, because it is already folded into ranges and its last lines list the reboots.
  const isPlan = isEntryLine(lines[0] ?? "");
  if (isPlan) printPlanLines(terminal, lines);
  else printFirstLines(terminal, lines);
  if (changed.length > 0) terminal.out(`${dryRun ? verb.wouldBe : verb.done}: ${foldNames(changed)}`);
  if (unchanged.length > 0) terminal.out(`unchanged: ${foldNames(unchanged)}`);
  for (const warning of warnings) terminal.err(`provision: warning: ${warning}`);
}

function printFirstLines(terminal: Terminal, lines: readonly string[]): void {
  for (const line of lines.slice(0, maxLines)) terminal.out(escapeControls(line));
  const hidden = lines.length - maxLines;
  if (hidden > 0) terminal.out(`… and ${hidden} more (--json prints them all)`);
}
