import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import pLimit from "p-limit";
import { sum } from "../../../common/sum.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { readJson, readOrEmpty, replaceFile } from "../../base/os/files.ts";
import { decide, type Digests, unapplied } from "./decide.ts";
import type { DirectoryWatch } from "./directory-watch.ts";
import type { Item, SharedItems } from "./shared-items.ts";
import { type Location, type MissingSource, Sources } from "./sources.ts";

/** A text gives the reason why a change must wait. `left` gives the reason why this head will not delete the item. */
export type Outcome = string | { left: string } | undefined;

/** The items of one kind on this machine. */
export type LocalItems = {
  kind: "files" | "images";
  /** Each scan updates it. */
  watch: DirectoryWatch;
  /** Returns the file that holds the base. It is on the disk of the items, so an unmounted disk does not look like a deletion. */
  baseFile: () => string;
  /** `unreadable` has the reason for each item that exists but cannot be used. */
  scan: (
    sharedNames: readonly string[],
  ) => Promise<{ items: Map<string, Item>; unreadable: Map<string, string> }>;
  /** Returns undefined for an item that this head does not need. */
  locate: (name: string) => Location | undefined;
  /** Returns true for an item of another program, which an earlier release has published. */
  isForeign: (item: Item) => boolean;
  /** Returns true if both heads may be using the same file for this item. */
  mayBeShared: (name: string) => Promise<boolean>;
  /** Returns true if the item, which the scan did not find, has really been deleted. */
  isDeleted: (name: string) => Promise<boolean>;
  /** Writes or removes an item. `edited` is set if that replaces a change that was never published. */
  apply: (name: string, item: Item | undefined, edited: Item | undefined) => Promise<Outcome>;
  /** Returns true if an item that this machine had before it joined must go unless the active head has it too. */
  isExclusive: (name: string) => boolean;
  /** Returns true if the active head must keep its own item whatever etcd has. */
  isPinned: (name: string) => boolean;
  /** Returns the item's name in messages. */
  describe: (name: string) => string;
};

/** An item that differs between this head and etcd. Without a mark, this head has yet to apply it. */
export type Difference = {
  name: string;
  reason: string;
  /** Marks a change on the standby. */
  isEdit?: true;
  /** Marks an item that cannot be published. */
  isOwn?: true;
  /** Marks a deleted item that this head leaves in place. */
  isLeft?: true;
  /** Marks a missing source, whose path is `name`. Creating this file confirms that it will not return. */
  confirmationFile?: string;
};

type Scan = Awaited<ReturnType<LocalItems["scan"]>> & { missing: Map<string, MissingSource> };

/** A scan reads every item, so the pause after it grows with their number and size. */
const scanPauseMs = { perItem: 5, perByte: 0.0002 };

/** Keeps a set of local items and its copy in etcd equal. Only the active head writes to etcd. */
export class Synchronizer {
  /** Undefined until the first comparison. */
  differences: readonly Difference[] | undefined;
  readonly #local: LocalItems;
  readonly #shared: SharedItems;
  readonly #oneAtATime = pLimit(1);
  readonly #sources: Sources;
  #lastMissing: readonly string[] = [];
  #isSource = false;
  #nextScanMs = 0;

  /** `recordDirectory` gets the record of the sources, so it must not be on a disk that can be missing. */
  constructor(local: LocalItems, shared: SharedItems, recordDirectory = dirname(local.baseFile())) {
    this.#sources = new Sources(recordDirectory, local.kind);
    this.#local = local;
    this.#shared = shared;
  }

  /** Makes the next comparison on the active head replace what etcd has. */
  becomeSource(): void {
    this.#isSource = true;
  }

  /** Returns true if the last comparison has left nothing to try again, and this machine has noticed no change since. */
  isSettled(): boolean {
    const isDone = this.differences?.every(({ isEdit, isOwn, isLeft }) => isEdit ?? isOwn ?? isLeft) === true;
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
    const previous = this.#shared.items();
    const { items, missing } = await this.#scan(previous, { mayConfirm: false });
    // The files of a missing source stay as etcd has them, or the standby would delete its copies.
    for (const [name, { isWritable }] of missing) {
      const item = previous.get(name);
      if (item === undefined || isWritable === true) items.delete(name);
      else items.set(name, item);
    }
    const refused = await this.#shared.replace(items);
    const published = items.values().filter(({ name }) => !refused.has(name));
    const base = new Map(published.map(({ name, digest }) => [name, { local: digest, shared: digest }]));
    if (!isAllMissing(items, missing)) this.#writeBase(base);
    this.#isSource = false;
    this.#nextScanMs = 0;
  }

  async #reconcile(
    shared: ReadonlyMap<string, Item>,
    stored: Map<string, Digests> | undefined,
    mayPublish: boolean,
  ): Promise<void> {
    const local = this.#local;
    const { items, unreadable, missing } = await this.#scan(shared, { mayConfirm: true });
    const held = new Map<string, string>();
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
      const source = missing.get(name);
      // A foreign item is not this head's to apply or to remove.
      if (own === undefined && other !== undefined && local.isForeign(other)) base.set(name, now);
      else if (source !== undefined && (source.isWritable !== true || decision === "publish"))
        held.set(source.path, source.reason);
      else if (decision === "equal") base.set(name, now);
      else if (decision === "edited")
        differences.push({ name, reason: "it was changed on the standby", isEdit: true });
      else if (decision === "publish" || isPinned) {
        if (own !== undefined || (await local.isDeleted(name))) changes.set(name, own);
        else if (!unreadable.has(name)) unreadable.set(name, "it is missing, unreadable or too large");
      } else if (!mayPublish && now.local !== before.local && (await local.mayBeShared(name))) {
        // The active head may see the same change a moment later.
        differences.push({
          name,
          reason: "it was changed on a file server, where the standby undoes no changes",
        });
      } else if (now.shared !== before.shared || !unreadable.has(name)) {
        const edited = own?.digest === before.local ? undefined : own;
        const outcome = await local.apply(name, other, edited).catch(messageOf);
        base.set(name, { ...now, shared: outcome === undefined ? now.shared : unapplied });
        if (outcome === undefined) applied.push(name);
        else if (typeof outcome === "string") differences.push({ name, reason: outcome });
        else differences.push({ name, reason: outcome.left, isLeft: true });
      }
    }
    if (applied.length > 0) {
      // A copy can differ from its original, for example in the keys of the configuration that belong to one machine.
      const after = await this.#scan(shared, { mayConfirm: false });
      for (const name of applied) base.set(name, { ...base.get(name), local: after.items.get(name)?.digest });
    }
    const refused = await this.#shared.write(changes);
    for (const [name, item] of changes)
      if (!refused.has(name)) base.set(name, { local: item?.digest, shared: item?.digest });
    for (const [name, reason] of [...refused, ...unreadable])
      if (!applied.includes(name)) differences.push({ name, reason, isOwn: true });
    const { confirmationFile } = this.#sources;
    this.differences = [
      ...held.entries().map(([name, reason]): Difference => ({
        name,
        reason,
        confirmationFile,
        ...(mayPublish && { isOwn: true }),
      })),
      ...differences.map((each) => ({ ...each, name: local.describe(each.name) })),
    ];
    if (!isAllMissing(shared, missing)) this.#writeBase(base);
  }

  async #scan(shared: ReadonlyMap<string, Item>, options: { mayConfirm: boolean }): Promise<Scan> {
    const local = this.#local;
    local.watch.reset();
    let result = await local.scan([...shared.keys()]);
    const locations = new Map<string, Location>();
    for (const name of [...result.items.keys(), ...shared.keys()]) {
      const location = local.locate(name);
      if (location !== undefined) locations.set(name, location);
    }
    const missing = await this.#sources.check(locations, options);
    // A source may have returned after the scan has read its mount point.
    if (this.#lastMissing.some((name) => !missing.has(name))) result = await local.scan([...shared.keys()]);
    this.#lastMissing = [...missing.keys()];
    const { perItem, perByte } = scanPauseMs;
    const pauses = [...result.items.values()].map(({ content }) => perItem + content.length * perByte);
    this.#nextScanMs = performance.now() + sum(pauses);
    return { ...result, missing };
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

/** Returns true if the disk of all items is missing. The base is on that disk too, and must not be written to its mount point. */
function isAllMissing(items: ReadonlyMap<string, Item>, missing: Scan["missing"]): boolean {
  return (
    items.size > 0 &&
    items.keys().every((name) => missing.has(name) && missing.get(name)?.isWritable !== true)
  );
}
