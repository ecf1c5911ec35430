import { hash } from "node:crypto";
import { parseDocument } from "yaml";
import type { Config } from "../state/config/config.ts";
import { readConfigText } from "../state/config/load.ts";
import { AppError, messageOf, orUndefined } from "../base/lib/errors.ts";
import { formatSubnet } from "../base/lib/ipv4.ts";
import type { Log } from "../base/lib/log.ts";
import type { PairProblem } from "../state/model/responses/heads.ts";
import { type EtcdAccess, SharedItems } from "./mirror/shared-items.ts";
import { blockingProblem } from "./problems.ts";

export type ConfigurationsDeps = EtcdAccess & {
  /** The configuration with which this process has started. */
  config: Config;
  parse: (text: string) => Config;
  /** Returns why this machine could not serve with a configuration. */
  rehearse: (config: Config) => Promise<PairProblem[]>;
  log: Log;
};

type Version = { text: string; config: Config };

/** The member uses these keys while it is the standby too, so a takeover cannot change them. */
const processKeys = ["interface", "stateDirectory", "socket"] as const;

const itemName = "configuration";

/**
 * Chooses the configuration of a takeover: the file, or else the last one with which a head has started, which is stored in etcd.
 * The administrator's file is never changed back.
 */
export class Configurations {
  readonly #deps: ConfigurationsDeps;
  readonly #shared: SharedItems;
  /** The configuration of this head's current or last term. */
  #chosen: Version | undefined;
  /** The file's text, and why the current term does not use it. */
  #rejected: { text: string | undefined; problem: PairProblem } | undefined;
  /** The last start, if it has failed. After `mayRetry`, the next takeover tries the same file again. */
  #failed: { text: string; problem: PairProblem; mayRetry: boolean } | undefined;
  #lastGood: Version | undefined;

  constructor(deps: ConfigurationsDeps) {
    this.#deps = deps;
    this.#shared = new SharedItems("started", deps);
  }

  /** The configuration that the active head serves, as far as this head knows. */
  get current(): Config {
    return this.#lastGood?.config ?? this.#deps.config;
  }

  /** Returns the file's configuration, or why a takeover would not use it. */
  pending(): { config: Config; problem?: undefined } | { config?: undefined; problem: PairProblem } {
    try {
      const { config } = this.#readFile();
      this.#checkKeys(config);
      return { config };
    } catch (error) {
      return { problem: blockingProblem(error) };
    }
  }

  /** Returns why the current term runs with the previous configuration, until the file is edited again. */
  fallbackReason(): PairProblem | undefined {
    return this.#rejected?.text === this.#fileText() ? this.#rejected?.problem : undefined;
  }

  /** Returns why this head's last start has failed, unless the file has been edited since. */
  lastFailure(): PairProblem | undefined {
    return this.#failed?.text === this.#fileText() ? this.#failed?.problem : undefined;
  }

  /** Rehearses the file on the standby. With `isOtherActive`, there is no hurry, so a failed start may be repeated. */
  async rehearse(isOtherActive: boolean, signal: AbortSignal): Promise<PairProblem[]> {
    if (isOtherActive && this.#failed !== undefined) this.#failed.mayRetry = true;
    await this.#readLastGood(signal);
    const { config, problem } = this.pending();
    return config === undefined ? [problem] : await this.#deps.rehearse(config);
  }

  /** With `isSource`, this head replaces the cluster's state, so the last configuration in etcd does not apply. @throws AppError */
  async choose(isSource: boolean, signal: AbortSignal): Promise<Config> {
    if (isSource) this.#lastGood = undefined;
    else await this.#readLastGood(signal);
    const previous = this.#lastGood;
    const text = this.#fileText();
    const problem = previous && (await this.#objection(previous));
    this.#rejected = problem && { text, problem };
    if (previous !== undefined && problem !== undefined) {
      const fields = { error: problem.message, hint: problem.hint };
      this.#deps.log.error(
        fields,
        "cannot use the configuration file; starting with the last configuration that worked",
      );
      this.#chosen = previous;
    } else this.#chosen = this.#readFile();
    return this.#chosen.config;
  }

  /** Stores the chosen configuration as the last one that has worked. */
  async started(): Promise<void> {
    const chosen = this.#chosen;
    this.#failed = undefined;
    if (chosen === undefined || chosen === this.#lastGood) return;
    this.#lastGood = chosen;
    const item = { name: itemName, digest: hash("sha256", chosen.text), content: Buffer.from(chosen.text) };
    const items = new Map([[itemName, item]]);
    await (this.#shared.epoch === undefined ? this.#shared.replace(items) : this.#shared.write(items)).catch(
      (error: unknown) =>
        this.#deps.log.warn({ error: messageOf(error) }, "cannot store the configuration in etcd"),
    );
  }

  failed(error: unknown): void {
    // If the previous configuration fails too, the file is not the cause.
    const mayRetry = this.#rejected !== undefined;
    this.#failed = { text: this.#fileText() ?? "", problem: blockingProblem(error), mayRetry };
  }

  /** Returns why the file must not replace the previous configuration. A problem that both have is no reason. */
  async #objection(previous: Version): Promise<PairProblem | undefined> {
    const { config, problem } = this.pending();
    if (config === undefined) return problem;
    if (JSON.stringify(config) === JSON.stringify(previous.config)) return undefined;
    if (this.#failed?.mayRetry === false && this.lastFailure() !== undefined) return this.#failed.problem;
    const problems = await this.#deps.rehearse(config);
    if (problems.length === 0) return undefined;
    const known = new Set((await this.#deps.rehearse(previous.config)).map(({ message }) => message));
    return problems.find(({ message }) => !known.has(message));
  }

  /** @throws AppError if a key has a value that a takeover cannot give it */
  #checkKeys(config: Config): void {
    const own = processKeys.find((key) => config[key] !== this.#deps.config[key]);
    if (own !== undefined)
      throw new AppError("conflict", `${own} has changed in ${config.file}, which needs a restart`, {
        hint: "systemctl restart provision on that head, or undo the edit",
      });
    const fixed = ({ address, subnet }: Config): string =>
      `address ${address} and subnet ${formatSubnet(subnet)}`;
    const before = fixed(this.#lastGood?.config ?? config);
    if (fixed(config) !== before)
      throw new AppError("conflict", `${config.file} must keep ${before} while there are two heads`, {
        hint: "undo the edit; to change these keys, go back to one head with provision head remove",
      });
  }

  #fileText(): string | undefined {
    return orUndefined(() => readConfigText(this.#deps.config.file));
  }

  #readFile(): Version {
    const text = readConfigText(this.#deps.config.file);
    return { text, config: this.#deps.parse(text) };
  }

  /** Keeps the last result if etcd does not respond, or if this version of Provision rejects the stored text. */
  async #readLastGood(signal: AbortSignal): Promise<void> {
    const { config, parse } = this.#deps;
    try {
      await this.#shared.refresh(signal);
      const item = this.#shared.items().get(itemName);
      if (item === undefined) return;
      const text = Buffer.from(item.content).toString();
      // The other head may have stored it, with the keys of its own machine.
      const document = parseDocument(text);
      for (const key of processKeys) document.set(key, config[key]);
      document.set("imageStore", (orUndefined(() => this.#readFile().config) ?? config).imageStore);
      this.#lastGood = { text, config: parse(document.toString({ lineWidth: 0 })) };
    } catch (error) {
      this.#deps.log.debug({ error: messageOf(error) }, "cannot read the last configuration from etcd");
    }
  }
}
