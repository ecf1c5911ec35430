import { createHash, subtle } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LRUCache } from "lru-cache";
import pLimit from "p-limit";
import { formatBytes } from "../../../../common/sizes.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import type { Log } from "../../../base/lib/log.ts";
import type { ImageVersion } from "../../../state/model/image.ts";
import type { BootHardware, SmallInitrd } from "../../../state/model/small-initrd.ts";
import { selectModules } from "./select-modules.ts";
import { smallInitrd, splitInitrd, type WholeInitrd } from "./small-initrd.ts";

export const smallInitrdLimits = {
  files: 32,
  /** A file makes way for another only after this time without use, so that many kinds of hardware cannot keep the head compressing. */
  unusedMs: 600_000,
  /** A loader waits this long for a file that is being made. */
  patienceMs: 10_000,
  /** The head tries again this long after a failure. */
  retryMs: 60_000,
  /** The database is on the same disk, so this much must stay free. */
  spareBytes: 512 * 2 ** 20,
  /** The number of remembered combinations of an image version and hardware. */
  kinds: 8192,
};

type Source = Pick<ImageVersion, "initrd" | "builtAtMs">;
type StoredFile = SmallInitrd & { usedMs: number; selections: Set<string> };
/** `outcome` is absent while the initrd is being made. Its `file` is absent after a failure. */
type Job = { done: Promise<void>; outcome?: { atMs: number; file: StoredFile | undefined } };

/** A whole initrd stays unpacked in memory for this long after the last job. */
const unpackedMs = 10_000;

/** Makes small initrds on demand, one at a time, and keeps them as files. Nodes that need the same modules and microcode share one. */
export class SmallInitrdStore {
  readonly #directory: string;
  readonly #log: Log;
  readonly #limits: typeof smallInitrdLimits;
  readonly #elapsedMs: () => number;
  readonly #serially = pLimit(1);
  readonly #jobs: LRUCache<string, Job>;
  readonly #files = new Map<string, StoredFile>();
  readonly #digests = new WeakMap<BootHardware, string>();
  readonly #unpacked = new Map<string, Promise<WholeInitrd>>();
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(directory: string, log: Log, elapsedMs: () => number, limits = smallInitrdLimits) {
    this.#directory = directory;
    this.#log = log;
    this.#elapsedMs = elapsedMs;
    this.#limits = limits;
    this.#jobs = new LRUCache({ max: limits.kinds });
  }

  /** Returns the small initrd if it is ready, and otherwise starts to make it. */
  ready(image: Source, hardware: BootHardware): SmallInitrd | undefined {
    return this.#job(image, hardware).outcome?.file;
  }

  /** Returns the small initrd, or undefined if it cannot be made in time. It never rejects. */
  async get(image: Source, hardware: BootHardware): Promise<SmallInitrd | undefined> {
    const known = this.ready(image, hardware);
    if (known !== undefined && !existsSync(known.path)) this.#files.delete(known.id);
    const job = this.#job(image, hardware);
    if (job.outcome === undefined)
      await Promise.race([job.done, sleep(this.#limits.patienceMs, undefined, { ref: false })]);
    return job.outcome?.file;
  }

  byId(id: string): SmallInitrd | undefined {
    return this.#files.get(id);
  }

  /** Skips the waiting jobs, and resolves when no file is being written. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#serially(() => undefined);
  }

  #job(image: Source, hardware: BootHardware): Job {
    const digest = this.#digests.get(hardware) ?? digestOf(hardware);
    this.#digests.set(hardware, digest);
    const key = `${sourceKey(image)} ${digest}`;
    const known = this.#jobs.get(key);
    if (known !== undefined && this.#isCurrent(known)) {
      if (known.outcome?.file !== undefined) known.outcome.file.usedMs = this.#elapsedMs();
      return known;
    }
    const job: Job = {
      done: this.#serially(async () => {
        const file = this.#isStopped ? undefined : await this.#attempt(image, hardware);
        job.outcome = { atMs: this.#elapsedMs(), file };
      }),
    };
    this.#jobs.set(key, job);
    return job;
  }

  #isCurrent({ outcome }: Job): boolean {
    if (outcome === undefined) return true;
    return outcome.file === undefined
      ? this.#elapsedMs() - outcome.atMs < this.#limits.retryMs
      : this.#files.get(outcome.file.id) === outcome.file;
  }

  async #attempt(image: Source, hardware: BootHardware): Promise<StoredFile | undefined> {
    clearTimeout(this.#timer);
    try {
      return await this.#make(image, hardware);
    } catch (error) {
      const fields = { initrd: image.initrd, error: messageOf(error) };
      this.#log.warn(fields, "cannot make a small initrd; sending the whole one");
      return undefined;
    } finally {
      this.#timer = setTimeout(() => this.#unpacked.clear(), unpackedMs).unref();
    }
  }

  async #make(image: Source, hardware: BootHardware): Promise<StoredFile> {
    const unpacking = this.#unpacked.get(sourceKey(image)) ?? readFile(image.initrd).then(splitInitrd);
    this.#unpacked.set(sourceKey(image), unpacking);
    const whole = await unpacking;
    const selection = selectModules(whole, hardware);
    const key = digestOf([sourceKey(image), [...selection.kept], hardware.cpus]);
    const file =
      this.#files.values().find(({ selections }) => selections.has(key)) ??
      (await this.#store(() => smallInitrd(whole, selection, hardware.cpus)));
    file.selections.add(key);
    file.usedMs = this.#elapsedMs();
    return file;
  }

  async #store(build: () => Promise<Buffer>): Promise<StoredFile> {
    await this.#makeRoom();
    const content = await build();
    // Rack caches accept only digits in this part of a URL. These hold 80 bits of the hash.
    const hash = Buffer.from(await subtle.digest("SHA-256", content as Buffer<ArrayBuffer>));
    const id = BigInt(`0x${hash.toString("hex", 0, 10)}`).toString();
    // Two images have the same initrd if one takes its kernel from the other.
    const same = this.#files.get(id);
    if (same !== undefined) return same;
    const path = join(this.#directory, `${id}.img`);
    await writeFile(path, content).catch(async (error: unknown) => {
      await rm(path, { force: true });
      throw error;
    });
    const file = { id, path, bytes: content.length, usedMs: 0, selections: new Set<string>() };
    this.#files.set(id, file);
    return file;
  }

  /** Deletes the least recently used file if necessary, and those of an earlier run of the head, which may be incomplete. */
  async #makeRoom(): Promise<void> {
    const { files, unusedMs, spareBytes } = this.#limits;
    const [oldest] = [...this.#files.values()].sort((left, right) => left.usedMs - right.usedMs);
    if (oldest !== undefined && this.#files.size >= files) {
      if (this.#elapsedMs() - oldest.usedMs < unusedMs)
        throw new AppError("conflict", `${files} small initrds are in use, which is the limit`);
      this.#files.delete(oldest.id);
    }
    await mkdir(this.#directory, { recursive: true });
    for (const name of await readdir(this.#directory)) {
      const id = /^(\d{15,25})\.img$/.exec(name)?.[1];
      if (id !== undefined && !this.#files.has(id)) await rm(join(this.#directory, name), { force: true });
    }
    const { bavail, bsize } = await statfs(this.#directory);
    if (bavail * bsize < spareBytes)
      throw new AppError(
        "environment",
        `less than ${formatBytes(spareBytes)} are free in ${this.#directory}`,
      );
  }
}

/** A version that is removed and built again may have the same path. */
function sourceKey({ initrd, builtAtMs }: Source): string {
  return `${initrd} ${builtAtMs}`;
}

function digestOf(value: object): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("base64");
}
