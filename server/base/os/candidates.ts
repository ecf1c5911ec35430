import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { Program } from "./program.ts";

export type Applied<Configuration> = { configuration: Configuration; digest: string };

/** Chooses the configuration for each start of a supervised program: the wanted one first, and then its fallbacks. */
export class Candidates<Configuration> {
  readonly #program: Program<Configuration>;
  readonly #log: Log;
  #wanted: Applied<Configuration> | undefined;
  /** The fallback that is being tried or in use, and why the wanted configuration failed. */
  #fallback: { applied: Applied<Configuration>; reason: string } | undefined;
  #untried: Applied<Configuration>[] = [];
  #isGood = false;
  #haveAllFailed = false;

  constructor(program: Program<Configuration>, log: Log) {
    this.#program = program;
    this.#log = log;
  }

  get current(): Applied<Configuration> {
    return this.#fallback?.applied ?? (this.#wanted as Applied<Configuration>);
  }

  /** True if the current configuration is on trial, and another can replace it. */
  get hasFallback(): boolean {
    return this.#untried.length > 0;
  }

  /** True if the wanted configuration is tried again after all its fallbacks have failed. */
  get isLastResort(): boolean {
    return this.#haveAllFailed && this.#fallback === undefined;
  }

  /** Why the wanted configuration failed, once a fallback has worked. */
  get rejection(): string | undefined {
    return this.#isGood ? this.#fallback?.reason : undefined;
  }

  withDigest(configuration: Configuration): Applied<Configuration> {
    return { configuration, digest: this.#program.digest?.(configuration) ?? "" };
  }

  want(wanted: Applied<Configuration> | undefined): void {
    this.#wanted = wanted;
    this.#fallback = undefined;
    this.#untried = [];
    this.#isGood = false;
    this.#haveAllFailed = false;
  }

  /** Replaces the wanted configuration by an equal one, without another trial. Returns false if they differ. */
  renew(wanted: Applied<Configuration>): boolean {
    if (wanted.digest !== this.#wanted?.digest) return false;
    this.#wanted = wanted;
    return true;
  }

  /** Returns the configuration for a new process. Before a trial of the wanted one, it asks the program for fallbacks. */
  async forStart(): Promise<Applied<Configuration>> {
    const { current } = this;
    if (this.#isGood || this.#fallback !== undefined) return current;
    const fallbacks = (await this.#program.lastGood?.fallbacks(current.configuration)) ?? [];
    const seen = new Set([current.digest]);
    this.#untried = fallbacks
      .map((each) => this.withDigest(each))
      .filter(({ digest }) => !seen.has(digest) && seen.add(digest));
    return current;
  }

  /** Records that the program has responded with the current configuration. */
  accept(): void {
    this.#isGood = true;
    this.#untried = [];
    const { name, lastGood } = this.#program;
    try {
      lastGood?.save(this.current.configuration);
    } catch (error) {
      this.#log.error({ error: messageOf(error) }, `cannot save the last good configuration of ${name}`);
    }
  }

  /** Moves on to the next fallback. Call it only if `hasFallback` is true. */
  fallBack(reason: string): void {
    const applied = this.#untried.shift() as Applied<Configuration>;
    this.#fallback = { applied, reason: this.#fallback?.reason ?? reason };
    this.#log.error({ reason }, `${this.#program.name} did not start; trying its last good configuration`);
  }

  /**
   * If the fallbacks have failed too, the cause may lie elsewhere, so the wanted configuration gets the next start.
   * Returns why it had failed.
   */
  startOver(): string | undefined {
    if (this.#isGood) return undefined;
    const reason = this.#fallback?.reason;
    this.want(this.#wanted);
    this.#haveAllFailed = true;
    return reason;
  }
}
