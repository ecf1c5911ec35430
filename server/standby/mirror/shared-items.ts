import { hash, randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { zstdCompress, zstdDecompressSync } from "node:zlib";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import type { Cipher } from "../cipher.ts";
import { below, type EtcdClient, type Operation } from "../etcd-client.ts";

/** A file, or the description of an image version or a tag. Items with the same digest are the same. */
export type Item = {
  name: string;
  digest: string;
  content: Uint8Array;
  mode?: number;
  directoryModes?: number[];
};

export type EtcdAccess = {
  etcd: Pick<EtcdClient, "get" | "transact">;
  cipher: Cipher;
  /** Writes only if this head holds the term. */
  commit: (operations: Operation[]) => Promise<void>;
};

/** A transaction stays below etcd's default limit of 128 operations, and is small enough not to delay the election. */
const batch = { operations: 100, bytes: limits.mirroredFileBytes };

/** A set of items in etcd, one key each, and a copy of it in memory. The keys are digests, so that the witness sees no names. */
export class SharedItems {
  /** Identifies the head's data that the set started from. It is undefined until all of that has been published. */
  epoch: string | undefined;
  readonly #access: EtcdAccess;
  readonly #prefix: string;
  /** Every change also writes this key, so one read shows whether anything has changed. */
  readonly #epochKey: string;
  #revision: number | undefined;
  #entries = new Map<string, { revision: number; item: Item }>();

  constructor(name: string, access: EtcdAccess) {
    this.#access = access;
    this.#prefix = `mirror/${name}/`;
    this.#epochKey = `mirror/${name}-epoch`;
  }

  /** Returns the items by name, as of the last `refresh`. */
  items(): Map<string, Item> {
    return new Map(this.#entries.values().map(({ item }) => [item.name, item]));
  }

  async refresh(signal: AbortSignal): Promise<void> {
    const { etcd, cipher } = this.#access;
    const [marker] = await etcd.get({ key: this.#epochKey }, signal);
    if (marker !== undefined && marker.revision === this.#revision) return;
    const run = [{ get: { key: this.#epochKey } }, { get: below(this.#prefix), keysOnly: true }];
    const [[epoch] = [], keys = []] = (await etcd.transact({ run }, signal)).results;
    // Revisions start again in a new etcd cluster.
    if (epoch?.value.toString() !== this.epoch) this.#entries = new Map();
    const current = new Map(keys.map(({ key, revision }) => [key, revision]));
    const entries = new Map(
      this.#entries.entries().filter(([key, { revision }]) => current.get(key) === revision),
    );
    const changed = keys.filter(({ key }) => !entries.has(key));
    for (let at = 0; at < changed.length; at += batch.operations) {
      const gets = changed.slice(at, at + batch.operations).map(({ key }) => ({ get: { key } }));
      for (const { key, value, revision } of (await etcd.transact({ run: gets }, signal)).results.flat())
        entries.set(key, { revision, item: decode(cipher.decrypt(key, value)) });
    }
    this.#entries = entries;
    this.epoch = epoch?.value.toString();
    this.#revision = epoch?.revision;
  }

  /** Stores items, and deletes those that are undefined. Returns the reason for each item that is too large. */
  async write(changes: ReadonlyMap<string, Item | undefined>): Promise<Map<string, string>> {
    const refused = new Map<string, string>();
    let [operations, bytes]: [Operation[], number] = [[], 0];
    const flush = async (): Promise<void> => {
      const marker = this.epoch === undefined ? [] : [{ put: this.#epochKey, value: this.epoch }];
      if (operations.length > 0) await this.#access.commit([...operations, ...marker]);
      [operations, bytes] = [[], 0];
    };
    for (const [name, item] of changes) {
      const key = this.#prefix + hash("sha256", name);
      const value = item && this.#access.cipher.encrypt(key, await encode(item));
      const size = value?.length ?? 0;
      if (size > batch.bytes) {
        refused.set(name, `its compressed size ${exceedsLimit(batch.bytes, "bytes")}`);
        continue;
      }
      if (operations.length === batch.operations || bytes + size > batch.bytes) await flush();
      operations.push(value === undefined ? { delete: { key } } : { put: key, value });
      bytes += size;
    }
    await flush();
    return refused;
  }

  /** Replaces the set and starts a new epoch. The other head ignores the set meanwhile, so it removes nothing. */
  async replace(items: ReadonlyMap<string, Item>): Promise<Map<string, string>> {
    await this.#access.commit([{ delete: { key: this.#epochKey } }, { delete: below(this.#prefix) }]);
    this.epoch = undefined;
    const refused = await this.write(items);
    const epoch = randomUUID();
    await this.#access.commit([{ put: this.#epochKey, value: epoch }]);
    this.#entries = new Map();
    this.epoch = epoch;
    return refused;
  }
}

/** The value is a line of JSON followed by the content. */
function encode({ content, ...header }: Item): Promise<Buffer> {
  return promisify(zstdCompress)(Buffer.concat([Buffer.from(`${JSON.stringify(header)}\n`), content]));
}

function decode(value: Buffer): Item {
  const bytes = zstdDecompressSync(value);
  const end = bytes.indexOf("\n");
  return { ...JSON.parse(bytes.subarray(0, end).toString()), content: bytes.subarray(end + 1) };
}
