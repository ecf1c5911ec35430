import { mapInSlices } from "../../base/lib/slices.ts";
import type { ClusterNode, SshHostKey } from "../model/node.ts";
import type { RotatedSecret, Rotation } from "../model/rotation.ts";
import type { Database } from "./database.ts";
import { insertInto, onConflict } from "./statements.ts";

const saveSetting = `${insertInto("settings", ["key", "value"])} ${onConflict("key", ["value"])}`;

const rotationPrefix = "rotation/";
const hostKeyPrefix = "host-key-change/";

/** A node's old public key and its new key pair. The node is named by its machine ID, because node IDs can be reused. */
export type HostKeyChange = { machineId: string; formerPublicKey: string; next: SshHostKey };

/** Stores the latest rotation of each secret, and the host keys of a running one. The in-memory copy is updated after the write. */
export class RotationStore {
  readonly #database: Database;
  readonly #rotations = new Map<RotatedSecret, Rotation>();
  #hostKeyChanges: readonly HostKeyChange[] = [];

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<void> {
    for (const rotation of await this.#values<Rotation>(rotationPrefix))
      this.#rotations.set(rotation.secret, rotation);
    this.#hostKeyChanges = await this.#values<HostKeyChange>(hostKeyPrefix);
  }

  /** Returns the rotations, newest first. */
  all(): Rotation[] {
    return [...this.#rotations.values()].sort((one, other) => other.startedAtMs - one.startedAtMs);
  }

  of(secret: RotatedSecret): Rotation | undefined {
    return this.#rotations.get(secret);
  }

  async save(rotation: Rotation): Promise<void> {
    const row = [rotationPrefix + rotation.secret, JSON.stringify(rotation)];
    await this.#database.write([{ sql: saveSetting, rows: [row] }]);
    this.#rotations.set(rotation.secret, rotation);
  }

  /** Returns the same array until the changes are replaced. */
  hostKeyChanges(): readonly HostKeyChange[] {
    return this.#hostKeyChanges;
  }

  /** Replaces all changes with new keys for these nodes. */
  async prepareHostKeys(nodes: readonly ClusterNode[], makeKey: () => SshHostKey): Promise<void> {
    const changes = await mapInSlices(nodes, ({ machineId, sshPublicKey }) => ({
      machineId,
      formerPublicKey: sshPublicKey,
      next: makeKey(),
    }));
    await this.#setHostKeyChanges(changes);
  }

  forgetHostKeys(): Promise<void> {
    return this.#setHostKeyChanges([]);
  }

  async #setHostKeyChanges(changes: readonly HostKeyChange[]): Promise<void> {
    const rows = await mapInSlices(changes, (each) => [hostKeyPrefix + each.machineId, JSON.stringify(each)]);
    await this.#database.write([
      { sql: "delete from settings where key like ?", rows: [[`${hostKeyPrefix}%`]] },
      { sql: saveSetting, rows },
    ]);
    this.#hostKeyChanges = changes;
  }

  async #values<Value>(prefix: string): Promise<Value[]> {
    const query = this.#database.db.selectFrom("settings").select("value").where("key", "like", `${prefix}%`);
    return (await query.execute()).map(({ value }) => this.#database.parse(value) as Value);
  }
}
