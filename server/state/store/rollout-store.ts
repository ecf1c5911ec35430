import type { Rollout } from "../model/rollout.ts";
import type { Database } from "./database.ts";
import { insertInto, onConflict } from "./statements.ts";

const saveSetting = `${insertInto("settings", ["key", "value"])} ${onConflict("key", ["value"])}`;

/** The number of ended rollouts that are retained. */
const endedKept = 10;

const keyOf = (number: number): string => `rollout/${number}`;

/** The list of nodes has its own row, because it can be long and rarely changes. */
const nodesKeyOf = (number: number): string => `${keyOf(number)}/nodes`;

/** The reboots in waves. The in-memory copy is updated only after the database write. */
export class RolloutStore {
  readonly #database: Database;
  readonly #rollouts = new Map<number, Rollout>();

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<void> {
    const rows = await this.#database.db
      .selectFrom("settings")
      .selectAll()
      .where("key", "like", "rollout/%")
      .execute();
    const values = new Map(rows.map(({ key, value }) => [key, this.#database.parse(value)]));
    for (const [key, value] of values) {
      if (key.endsWith("/nodes")) continue;
      const rollout = value as Rollout;
      this.#rollouts.set(rollout.number, {
        ...rollout,
        nodeIds: values.get(nodesKeyOf(rollout.number)) as number[],
      });
    }
  }

  /** Returns the rollouts, newest first. */
  all(): Rollout[] {
    return [...this.#rollouts.values()].sort((one, other) => other.number - one.number);
  }

  /** Saves a rollout. Adding a new one deletes the oldest of those that have ended. */
  async save(rollout: Rollout): Promise<void> {
    const { nodeIds, ...progress } = rollout;
    const { number } = rollout;
    const isNew = !this.#rollouts.has(number);
    const hasNewOrder = this.#rollouts.get(number)?.nodeIds !== nodeIds;
    const expired = isNew
      ? this.all()
          .filter(({ state }) => state !== "running")
          .slice(endedKept)
      : [];
    await this.#database.write([
      { sql: saveSetting, rows: [[keyOf(number), JSON.stringify(progress)]] },
      { sql: saveSetting, rows: hasNewOrder ? [[nodesKeyOf(number), JSON.stringify(nodeIds)]] : [] },
      {
        sql: "delete from settings where key in (?, ?)",
        rows: expired.map((each) => [keyOf(each.number), nodesKeyOf(each.number)]),
      },
    ]);
    this.#rollouts.set(number, rollout);
    for (const each of expired) this.#rollouts.delete(each.number);
  }
}
