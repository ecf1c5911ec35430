import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { HeadUser } from "./nss.ts";
import type { AccountRule } from "./select.ts";

/** SSSD is asked about its users in rounds, so denials within this time may have one cause. */
const togetherMs = 10 * 60_000;

/**
 * Decides which of the users whom SSSD denies access leave the nodes. If it denies most users, its rule probably admits only
 * administrators to the head. Nobody leaves then, but a user who left earlier does not return.
 */
export class DeniedUsers {
  readonly #checkAccess: AccountRule["checkAccess"];
  #removedAtMs = new Map<string, number>();
  #problems: readonly HeadProblem[] = [];

  constructor(checkAccess: AccountRule["checkAccess"]) {
    this.#checkAccess = checkAccess;
  }

  /** Notes the users who were off the nodes before the head started. Those whom SSSD does not deny are ignored. */
  restore(names: readonly string[]): void {
    for (const name of names) this.#removedAtMs.set(name, -Infinity);
  }

  /** Returns the names of the denied users who stay on the nodes. */
  decide(users: readonly Pick<HeadUser, "name" | "refusal">[], nowMs: number): Set<string> {
    const denied = users.flatMap(({ name, refusal }) => (refusal === "denied" ? name : []));
    const isDoubtful = this.#checkAccess === true && 2 * denied.length > users.length;
    const removals = denied
      .map((name) => [name, this.#removedAtMs.get(name) ?? nowMs] as const)
      .filter(([, atMs]) => this.#checkAccess !== false && (!isDoubtful || nowMs - atMs > togetherMs));
    this.#removedAtMs = new Map(removals);
    const spared = new Set(denied).difference(this.#removedAtMs);
    const text = `SSSD denies ${denied.length} of ${users.length} users access to the head, so the check of access removes nobody from the nodes`;
    this.#problems = isDoubtful && spared.size > 0 ? [{ kind: "access-check", subject: "sss", text }] : [];
    return spared;
  }

  removed(): string[] {
    return [...this.#removedAtMs.keys()];
  }

  problems(): readonly HeadProblem[] {
    return this.#problems;
  }
}
