import { isDeepStrictEqual } from "node:util";
import { type JobRules, without } from "../model/job-rules.ts";

export type JobRulesStore = {
  /** All or none; undefined takes a node's away. On the disk when it resolves. */
  saveAll: (rules: readonly (readonly [nodeId: number, rules: JobRules | undefined])[]) => Promise<void>;
  all: () => Promise<Map<number, JobRules>>;
};

const none: JobRules = {};
const listed = (rules: JobRules): JobRules => without(rules, "rebooting");

/** The rules for remote jobs on every node. The in-memory copy is updated only after the database write. */
export class JobRulesTable {
  readonly #store: JobRulesStore;
  #rules = new Map<number, JobRules>();
  #revision = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(store: JobRulesStore) {
    this.#store = store;
  }

  async load(): Promise<void> {
    this.#rules = await this.#store.all();
  }

  of = (nodeId: number): JobRules => this.#rules.get(nodeId) ?? none;
  /** Changes whenever the member list is affected. Reboots do not count: each rebooting node would cause a rebuild of that long list. */
  revision = (): number => this.#revision;

  /** The node runs another boot: an order to reboot is spent, on the disk when this resolves. */
  async booted(nodeId: number): Promise<void> {
    await this.change([nodeId], (rules) => without(rules, "rebooting"));
  }

  /**
   * Changes those nodes' rules for which `change` returns others than it was given, one request after the other.
   * @returns the numbers of the nodes that were changed, or would be with `dryRun`
   */
  change(
    nodeIds: readonly number[],
    change: (rules: JobRules) => JobRules,
    { dryRun = false }: { dryRun?: boolean } = {},
  ): Promise<ReadonlySet<number>> {
    const turn = this.#last.then(async () => {
      const changed = nodeIds.flatMap((id) => {
        const before = this.of(id);
        const after = change(before);
        return after === before ? [] : [[id, after] as const];
      });
      if (!dryRun && changed.length > 0) {
        await this.#store.saveAll(
          changed.map(([id, rules]) => [id, Object.keys(rules).length === 0 ? undefined : rules]),
        );
        if (changed.some(([id, rules]) => !isDeepStrictEqual(listed(rules), listed(this.of(id)))))
          this.#revision += 1;
        for (const [id, rules] of changed) this.#rules.set(id, rules);
      }
      return new Set(changed.map(([id]) => id));
    });
    this.#last = turn.catch(() => undefined);
    return turn;
  }
}
