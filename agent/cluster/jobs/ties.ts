/** Reads the ties between a command and its home node that mexec reports (agent/native/client/ties.c). */
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import type { LocalRequest } from "../local/server.ts";
import type { User } from "../shared/fingerprints.ts";
import { isComparablePath } from "../shared/path-comparison.ts";

const kinds = [
  // The path must mean the same on the node.
  "same",
  // It must also be in a shared directory, because the command may write there.
  "shared",
  // All that is below the directory must be the same.
  "tree",
  // The node must have a program, of any content, at one of the paths with this file name.
  "utility",
  // The node must have no program there, which would hide the one that the home node finds later in PATH.
  "no-program",
] as const;

export type Tie = {
  kind: (typeof kinds)[number];
  path: string;
  /** The variable or option that the path comes from, if it is not in the command itself. */
  source?: string;
};

export type Ties = {
  user: User;
  paths: readonly Tie[];
  /** Why the command cannot leave, whatever the nodes have. */
  stay?: string;
  /** Called with the reason when the ties have kept the job at home. */
  onStay?: (reason: string) => void;
};

type Options = { nodes?: string; all: boolean; migratable: boolean; recipe: boolean; verbose: boolean };

const maxTies = 4096;

/**
 * Reads the fields `ties`, `stay` and `descriptor` of a run request. There are no ties if the user has named other
 * machines, or for a recipe. A migratable job then has `uncheckedTies`, which apply only to its moves.
 */
export function tiesOf(
  { ties = [], stay, descriptor }: LocalRequest,
  { nodes, all, migratable, recipe, verbose }: Options,
  { names, runsAtHome }: { names: readonly string[] | null; runsAtHome: boolean },
  { connection, home }: { connection: LocalConnection; home: string },
): { ties?: Ties; uncheckedTies?: Ties } | { refusal: string } {
  if (!Array.isArray(ties) || ties.length > maxTies || !ties.every(isTie))
    return {
      refusal: `invalid request: ties: expected at most ${maxTies} absolute paths, each with its kind`,
    };
  const user = connection.caller;
  if (typeof descriptor === "number") {
    const reason = `an argument refers to descriptor ${descriptor}, which is open only in this process`;
    // Only a job that mexec itself executes inherits its descriptors.
    const inherits = runsAtHome && (names?.includes(home) ?? true) && !all && !migratable;
    if (inherits) return { ties: { user, paths: [], stay: reason } };
    return { refusal: `${reason}; use standard input or a file in a shared directory` };
  }
  if (all || recipe) return {};
  const found: Ties = { user, paths: ties };
  if (typeof stay === "string") found.stay = stay;
  if (!runsAtHome || nodes !== undefined) return migratable ? { uncheckedTies: found } : {};
  // Other jobs get the reason with the instruction to run locally.
  const onStay = (reason: string): void => {
    if (verbose && migratable) connection.send(frame.note, `mexec: starting on ${home}: ${reason}\n`);
  };
  return { ties: { ...found, onStay } };
}

function isTie(value: unknown): value is Tie {
  const { kind, path, source = "" } = Object(value) as Record<string, unknown>;
  return kinds.some((each) => each === kind) && isComparablePath(path) && typeof source === "string";
}
