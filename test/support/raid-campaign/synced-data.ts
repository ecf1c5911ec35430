import assert from "node:assert/strict";
import { hash } from "node:crypto";
import type { Random } from "../general/seed.ts";
import type { StorageGuest } from "../storage/storage-guest.ts";

const path = "/data/blocks";
const unwritten = "0".repeat(16);

/**
 * Blocks scattered over one large file, and the contents that each may have. Scattered writes make md update the old parity, so
 * wrong parity stays wrong. A sequential write would replace it.
 */
export class SyncedData {
  readonly #guest: StorageGuest;
  readonly #random: Random;
  /** The last synced tag of each block, followed by the tags of later writes that failed or were interrupted. */
  readonly #tags = new Map<number, string[]>();
  #writes = 0;
  #fileBlocks = 0;

  constructor(guest: StorageGuest, random: Random) {
    this.#guest = guest;
    this.#random = random;
  }

  async create(bytes: number): Promise<void> {
    this.#fileBlocks = Math.floor(bytes / 4096);
    await this.#guest.sh(`fallocate --length ${this.#fileBlocks * 4096} ${path} && sync`);
    assert.ok(await this.write(60), "the first write failed");
  }

  /** Writes new blocks and overwrites old ones, and returns true if they were synced. */
  async write(count: number): Promise<boolean> {
    const indexes = [...this.#tags.keys()];
    const blocks = Array.from({ length: count }, (): [number, string] => {
      const number = this.#writes++;
      const old = number % 2 === 0 ? undefined : indexes[Math.floor(this.#random() * indexes.length)];
      return [old ?? Math.floor(this.#random() * this.#fileBlocks), hash("md5", String(number)).slice(0, 16)];
    });
    for (const [index, tag] of blocks)
      this.#tags.set(index, [...(this.#tags.get(index) ?? [unwritten]), tag]);
    const synced = await this.#guest.call("writeBlocks", path, blocks);
    if (synced) for (const [index, tag] of blocks) this.#tags.set(index, [tag]);
    return synced;
  }

  /** Reads all blocks, and counts those that give an error and those that have wrong contents. */
  async read(): Promise<{ unreadable: number; wrong: number }> {
    const found = await this.#guest.call("readBlocks", path, [...this.#tags.keys()]);
    const allowed = [...this.#tags.values()];
    return {
      unreadable: found.filter((tag) => tag === "error").length,
      wrong: found.filter((tag, at) => tag !== "error" && !allowed[at].includes(tag)).length,
    };
  }
}
