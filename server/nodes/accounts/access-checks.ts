import { messageOf } from "../../base/lib/errors.ts";
import { templateDirectory } from "../../paths.ts";
import type { HeadUser } from "./nss.ts";
import { libraryQuery, runQuery } from "./query.ts";

/** The results of pam_acct_mgmt(3) that are a decision. An expired password (12) does not lock an account. */
const decisions = new Map<number, HeadUser["refusal"]>([
  [0, undefined],
  [6, "denied"],
  [12, undefined],
  [13, "expired"],
]);

const moduleUnknown = 28;

/** Each check makes SSSD query the directory, so one round checks only this many users. */
const usersPerRound = 200;

/** Asks SSSD which of its users may log in. SSSD reports expired and disabled accounts only through PAM, not through NSS. */
export class AccessChecks {
  readonly #intervalMs: number;
  readonly #needsTotal: boolean;
  readonly #signal: AbortSignal;
  readonly #query: typeof runQuery;
  #dueMs = new Map<string, number>();
  #problem: string | undefined;

  /** `needsTotal` is set if the number of denied users decides whether they leave the nodes. */
  constructor(
    intervalMs: number,
    needsTotal: boolean,
    signal: AbortSignal,
    query: typeof runQuery = runQuery,
  ) {
    this.#intervalMs = intervalMs;
    this.#needsTotal = needsTotal;
    this.#signal = signal;
    this.#query = query;
  }

  /** Returns why the last round gave no decision, if it gave none. */
  problem(): string | undefined {
    return this.#problem;
  }

  /** Returns `users` with their refusals. A user who is not due, or about whom SSSD cannot decide, keeps that of `previous`. */
  async apply(users: readonly HeadUser[], previous: readonly HeadUser[]): Promise<HeadUser[]> {
    const refusals = new Map(previous.map(({ name, refusal }) => [name, refusal]));
    this.#dueMs = new Map(users.map(({ name }) => [name, this.#dueMs.get(name) ?? 0]));
    const queue = [...this.#dueMs].toSorted(([, left], [, right]) => left - right);
    const deniedAmong = (names: readonly string[]): number =>
      names.filter((name) => refusals.get(name) === "denied").length;
    let count = queue.slice(0, usersPerRound).filter(([, dueMs]) => dueMs <= performance.now()).length;
    while (count > 0 && queue.length > 0) {
      const names = queue.splice(0, count).map(([name]) => name);
      const deniedBefore = deniedAmong(names);
      for (const [index, result] of (await this.#ask(names)).entries()) {
        const name = names[index] ?? "";
        this.#dueMs.set(name, performance.now() + this.#intervalMs);
        if (decisions.has(result)) refusals.set(name, decisions.get(result));
      }
      // Many new denials may come from a rule that denies most users, and then none of them must leave, not even for a round.
      const isWave = deniedAmong(names) - deniedBefore > Math.max(1, names.length / 4);
      count = isWave && this.#needsTotal ? usersPerRound : 0;
    }
    return users.map((user) => {
      const refusal = refusals.get(user.name);
      return refusal === undefined ? user : { ...user, refusal };
    });
  }

  async #ask(names: readonly string[]): Promise<number[]> {
    try {
      const output = await this.#query(
        [...libraryQuery, "access", templateDirectory("pam")],
        names,
        this.#signal,
      );
      const results = (output.match(/\d+/g) ?? []).map(Number);
      if (results.some((result) => decisions.has(result))) this.#problem = undefined;
      else if (results[0] === moduleUnknown)
        this.#problem = "pam_sss.so is not installed (package libpam-sss)";
      else this.#problem = `the PAM service of SSSD gives no decision (PAM error ${results[0]})`;
      return results;
    } catch (error) {
      this.#problem = messageOf(error);
      return [];
    }
  }
}
