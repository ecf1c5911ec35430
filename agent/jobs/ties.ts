/** What ties a command to its home node, as mexec reports it (agent/native/client/ties.c). */
import type { LocalRequest } from "../local/server.ts";
import type { User } from "../shared/fingerprints.ts";
import { isComparablePath } from "../shared/path-comparison.ts";

export type Tie = {
  /**
   * `same`: the path must mean the same on the node. `shared`: it must also be in a shared directory. `utility`: the
   * node must have a program, of any content, at one of the paths with this file name.
   */
  kind: "same" | "shared" | "utility";
  path: string;
  /** The variable or option that the path comes from, if it is not in the command itself. */
  source?: string;
};

export type Ties = {
  user: User;
  paths: readonly Tie[];
  /** Why the command cannot leave, whatever the nodes have. */
  stay?: string;
};

const maxTies = 4096;

/** Reads the fields `ties` and `stay` of a run request. */
export function parseTies({ ties = [], stay }: LocalRequest, user: User): Ties | { faults: string[] } {
  if (!Array.isArray(ties) || ties.length > maxTies || !ties.every(isTie))
    return { faults: [`ties: expected at most ${maxTies} absolute paths, each with its kind`] };
  if (stay !== undefined && typeof stay !== "string") return { faults: ["stay: expected a string"] };
  return { user, paths: ties, ...(stay === undefined ? {} : { stay }) };
}

function isTie(value: unknown): value is Tie {
  const { kind, path, source = "" } = Object(value) as Record<string, unknown>;
  const isKind = kind === "same" || kind === "shared" || kind === "utility";
  return isKind && isComparablePath(path) && typeof source === "string";
}
