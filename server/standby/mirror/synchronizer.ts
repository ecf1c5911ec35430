import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import pLimit from "p-limit";
import { sum } from "../../../common/sum.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { readJson, readOrEmpty, replaceFile } from "../../base/os/files.ts";
import { decide, type Digests, unapplied } from "./decide.ts";
import type { DirectoryWatch } from "./directory-watch.ts";
import type { Item, SharedItems } from "./shared-items.ts";

/** The items of one kind on this machine. */
export type LocalItems = {
  /** Each scan updates it. */
  watch: DirectoryWatch;
  /** Returns the file that holds the base. It is on the disk of the items, so an unmounted disk does not look like a deletion. */
  baseFile: () => string;
  /** `unreadable` has the reason for each item that exists but cannot be used. */
  scan: (
    sharedNames: readonly string[],
  ) => Promise<{ items: Map<string, Item>; unreadable: Map<string, string> }>;
  /** Returns true if the item, which the scan did not find, has really been deleted. */
  isDeleted: (name: string) => Promise<boolean>;
  /** Writes or removes an item. `edited` is set if that replaces a change that was never published. Returns why it must wait. */
  apply: (name: string, item: Item | undefined, edited: Item | undefined) => Promise<string | undefined>;
  /** Returns true if an item that this machine had before it joined must go unless the active head has it too. */
  isExclusive: (name: string) => boolean;
  /** Returns true if the active head must keep its own item whatever etcd has. */
  isPinned: (name: string) => boolean;
  /** Returns the item's name in messages. */
  describe: (name: string) => string;
};

/** An item that differs between this head and etcd. `isEdit` marks a change on the standby, and `isOwn` an item that cannot be published. */
export type Difference = { name: string; reason: string; isEdit?: true; isOwn?: true };

/** A scan reads every item, so the pause after it grows with their number and size. */
const scanPauseMs = { perItem: 5, perByte: 0.0002 };

/** Keeps a set of local items and its copy in etcd equal. Only the active head writes to etcd. */
export class Synchronizer {
  /** Undefined until the first comparison. */
  differences: readonly Difference[] | undefined;
  readonly #local: LocalItems;
  readonly #shared: SharedItems;
  readonly #oneAtATime = pLimit(1);
  #isSource = false;
  #nextScanMs = 0;

  constructor(local: LocalItems, shared: SharedItems) {
    this.#local = local;
    this.#shared = shared;
  }

  /** Makes the next comparison on the active head replace what etcd has. */
  becomeSource(): void {
    this.#isSource = true;
  }

  /** Returns true if the last comparison has left nothing to try again, and this machine has noticed no change since. */
  isSettled(): boolean {
    const isDone = this.differences?.every(({ isEdit, isOwn }) => isEdit ?? isOwn) === true;
    return isDone && !this.#isSource && !this.#local.watch.hasChanged;
  }

  /** Compares both sides once. It looks for local changes `always`, `never`, or when that is `due`. */
  compare(mayPublish: boolean, scans: "always" | "never" | "due", signal: AbortSignal): Promise<void> {
    return this.#oneAtATime(async () => {
      await this.#shared.refresh(signal);
      const { epoch } = this.#shared;
      if (epoch === undefined || this.#isSource) return mayPublish ? await this.#seed() : undefined;
      const shared = this.#shared.items();
      const stored = this.#readBase(epoch);
      const hasNews =
        stored === undefined ||
        [...shared.keys(), ...stored.keys()].some(
          (name) => shared.get(name)?.digest !== stored.get(name)?.shared,
        );
      const isDue = scans === "always" || (scans === "due" && performance.now() >= this.#nextScanMs);
      if (hasNews || isDue) await this.#reconcile(shared, stored, mayPublish);
    });
  }

  async #seed(): Promise<void> {
    const { items } = await this.#scan([]);
    const refused = await this.#shared.replace(items);
    const published = items.values().filter(({ name }) => !refused.has(name));
    this.#writeBase(new Map(published.map(({ name, digest }) => [name, { local: digest, shared: digest }])));
    this.#isSource = false;
    this.#nextScanMs = 0;
  }

  async #reconcile(
    shared: ReadonlyMap<string, Item>,
    stored: Map<string, Digests> | undefined,
    mayPublish: boolean,
  ): Promise<void> {
    const local = this.#local;
    const { items, unreadable } = await this.#scan([...shared.keys()]);
    const exclusive = items.keys().filter(local.isExclusive);
    const base = stored ?? new Map<string, Digests>(exclusive.map((name) => [name, { shared: "unknown" }]));
    const differences: Difference[] = [];
    const changes = new Map<string, Item | undefined>();
    const applied: string[] = [];
    for (const name of new Set([...items.keys(), ...shared.keys(), ...base.keys()])) {
      const [own, other, before = {}] = [items.get(name), shared.get(name), base.get(name)];
      const now = { local: own?.digest, shared: other?.digest };
      const decision = decide(now, before, mayPublish);
      // Only the active head deletes items, so one that etcd lacks now has been lost there.
      const isPinned =
        decision === "apply" &&
        mayPublish &&
        own !== undefined &&
        (other === undefined || local.isPinned(name));
      if (decision === "equal") base.set(name, now);
      else if (decision === "edited")
        differences.push({ name, reason: "it was changed on the standby", isEdit: true });
      else if (decision === "publish" || isPinned) {
        if (own !== undefined || (await local.isDeleted(name))) changes.set(name, own);
      } else if (now.shared !== before.shared || !unreadable.has(name)) {
        const edited = own?.digest === before.local ? undefined : own;
        const reason = await local.apply(name, other, edited).catch(messageOf);
        base.set(name, { ...now, shared: reason === undefined ? now.shared : unapplied });
        if (reason === undefined) applied.push(name);
        else differences.push({ name, reason });
      }
    }
    if (applied.length > 0) {
      // A copy can differ from its original, for example in the keys of the configuration that belong to one machine.
      const after = await this.#scan([...shared.keys()]);
      for (const name of applied) base.set(name, { ...base.get(name), local: after.items.get(name)?.digest });
    }
    const refused = await this.#shared.write(changes);
    for (const [name, item] of changes)
      if (!refused.has(name)) base.set(name, { local: item?.digest, shared: item?.digest });
    for (const [name, reason] of [...refused, ...unreadable])
      if (!applied.includes(name)) differences.push({ name, reason, isOwn: true });
    this.differences = differences.map((each) => ({ ...each, name: local.describe(each.name) }));
    this.#writeBase(base);
  }

  async #scan(sharedNames: readonly string[]): ReturnType<LocalItems["scan"]> {
    this.#local.watch.reset();
    const result = await this.#local.scan(sharedNames);
    const { perItem, perByte } = scanPauseMs;
    const pauses = [...result.items.values()].map(({ content }) => perItem + content.length * perByte);
    this.#nextScanMs = performance.now() + sum(pauses);
    return result;
  }

  /** Returns undefined if this machine has not compared its items in this epoch. */
  #readBase(epoch: string): Map<string, Digests> | undefined {
    const stored = Object(readJson(this.#local.baseFile())) as { epoch?: string; base: [string, Digests][] };
    return stored.epoch === epoch ? new Map(stored.base) : undefined;
  }

  #writeBase(base: ReadonlyMap<string, Digests>): void {
    const file = this.#local.baseFile();
    const present = [...base].filter(([, { local, shared }]) => (local ?? shared) !== undefined);
    const text = JSON.stringify({ epoch: this.#shared.epoch, base: present });
    if (readOrEmpty(file) === text) return;
    mkdirSync(dirname(file), { recursive: true, mode: 0o755 });
    replaceFile(file, text, { mode: 0o600 });
  }
}
