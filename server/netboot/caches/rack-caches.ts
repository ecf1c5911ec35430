import { randomBytes } from "node:crypto";
import pLimit from "p-limit";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { type Network, networkOf } from "../../state/model/network.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import {
  cacheCheckPath,
  cacheDirectoryOf,
  cacheName,
  cachesOf,
  emptyCacheFix,
  type RackCache,
} from "../../state/model/rack-cache.ts";
import type { SmallInitrd } from "../../state/model/small-initrd.ts";
import { type CacheRequest, contentOf, contentOfFile, hasContent } from "./requests.ts";
import type { Explanation } from "../../state/model/explanation.ts";
import { type ComponentReport, reportOf } from "../../state/problems/component-report.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";

export const defaultCacheTiming = {
  /** The interval between two checks of a cache. */
  checkMs: 5000,
  /** A request to a cache fails after this time without data. */
  silenceMs: 10_000,
  /** The longest time for one download from a cache. */
  downloadMs: 120_000,
  /** The interval at which the head looks up the nodes' images, and repeats a comparison that failed. */
  surveyMs: 30_000,
  /** A boot starts a new comparison if the last one is older than this. A file that was damaged since then stops being used. */
  whileBootingMs: 120_000,
  /** The interval between comparisons while no node boots. */
  idleMs: 3_600_000,
};

export type RackCachesDeps = {
  networks: readonly Pick<Network, "subnet" | "cache">[];
  headAddress: string;
  nodes: () => readonly ClusterNode[];
  /** Returns a function that gives the image version that a node would boot now. */
  planner: () => (node: ClusterNode) => { image?: ImageVersion };
  /** Returns the small initrd of a node's next boot, if it has one that is ready. */
  smallInitrdOf: (node: ClusterNode, image: ImageVersion) => SmallInitrd | undefined;
  log: Log;
  timing?: typeof defaultCacheTiming;
};

/** The files of one comparison: a version's kernel and initrd, or else one small initrd of that version. */
type Files = { image: ImageVersion; small?: SmallInitrd };

/** The comparison of files in a cache with the head's. `result` is absent until the first one ends. */
type Comparison = {
  isSmall: boolean;
  running?: Promise<void>;
  result?: { atMs: number; problem?: Explanation };
};

type Watched = {
  cache: RackCache;
  /** The result of the last check: true, or the reason why it failed. */
  works: true | string;
  /** The comparisons by the version's directory. */
  comparisons: Map<string, Comparison>;
};

/**
 * Decides which rack caches nodes may use. A cache must pass a periodic check. Loaders cannot verify what they download, so the head also
 * compares a kernel and an initrd in the cache with its own before a boot script names them. That download fills the cache, too.
 */
export class RackCaches {
  /** The body of the response to `cacheCheckPath`. It proves that a cache forwards requests to this head. */
  readonly token: string = randomBytes(16).toString("hex");
  readonly #deps: RackCachesDeps;
  readonly #timing: typeof defaultCacheTiming;
  readonly #watched: ReadonlyMap<string, Watched>;
  readonly #limit = pLimit(4);
  #stopping = new AbortController();
  #loops: Loop[] = [];

  constructor(deps: RackCachesDeps) {
    this.#deps = deps;
    this.#timing = deps.timing ?? defaultCacheTiming;
    this.#watched = new Map(
      cachesOf(deps.networks).map((cache) => [
        cacheName(cache),
        { cache, works: "not checked yet", comparisons: new Map() },
      ]),
    );
  }

  get isInUse(): boolean {
    return this.#watched.size > 0;
  }

  start(): void {
    this.#stopping = new AbortController();
    this.#loops = [...this.#watched.values()].map((watched) => this.#watch(watched));
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }

  isCache(address: string): boolean {
    return this.#watched.values().some(({ cache }) => cache.address === address);
  }

  /** Returns the cache of the node's network, whether or not it works. */
  configured(node: ClusterNode): RackCache | undefined {
    return this.#of(node)?.cache;
  }

  /** Returns the node's cache if it passed its last check. That is enough for a root file, which the node verifies itself. */
  working(node: ClusterNode): RackCache | undefined {
    const watched = this.#of(node);
    return watched?.works === true ? watched.cache : undefined;
  }

  /** Returns the node's cache if its kernel and initrd of this version are equal to the head's. It starts a comparison if one is due. */
  verified(node: ClusterNode, image: ImageVersion): RackCache | undefined {
    const watched = this.#of(node);
    if (watched?.works !== true) return undefined;
    const { result } = this.#compareIfDue(watched, { image }, this.#timing.whileBootingMs);
    return result !== undefined && result.problem === undefined ? watched.cache : undefined;
  }

  /** Returns true if the node's cache has a small initrd that is equal to the head's. Until then, the node gets the whole one from there. */
  hasSmallInitrd(node: ClusterNode, image: ImageVersion, small: SmallInitrd): boolean {
    const watched = this.#of(node);
    if (watched?.works !== true) return false;
    const { result } = this.#compareIfDue(watched, { image, small }, this.#timing.whileBootingMs);
    return result !== undefined && result.problem === undefined;
  }

  /** Returns the current problems of the node's cache. */
  problemsOf(node: ClusterNode): Explanation[] {
    const watched = this.#of(node);
    return watched === undefined ? [] : problemsOf(watched);
  }

  status(): ComponentReport {
    const all = [...this.#watched].map(([name, watched]) => ({ name, problems: problemsOf(watched) }));
    const found = all.flatMap(({ name, problems }) =>
      problems.slice(0, 1).map(({ message, hint }): HeadProblem => ({
        kind: "rack-cache",
        subject: name,
        text: message,
        remedy: hint,
      })),
    );
    const summary = `${all.length - found.length} of ${all.length} working`;
    const verified = [...this.#watched.values()]
      .flatMap(({ comparisons }) => [...comparisons.values()])
      .filter(({ isSmall, result }) => !isSmall && result !== undefined && result.problem === undefined);
    return {
      ...reportOf(summary, found),
      counters: {
        ...Object.fromEntries(all.map(({ name, problems }) => [`up.${name}`, Number(problems.length === 0)])),
        verified: verified.length,
      },
    };
  }

  #of(node: ClusterNode): Watched | undefined {
    if (this.#watched.size === 0) return undefined;
    const cache = networkOf(node.ip, this.#deps.networks)?.cache;
    return cache && this.#watched.get(cacheName(cache));
  }

  #watch(watched: Watched): Loop {
    const failure = "cannot look up the images for a rack cache";
    let surveyedMs = -Infinity;
    return every(
      { pauseMs: this.#timing.checkMs, now: true, log: this.#deps.log, failure },
      async (signal) => {
        const before = watched.works;
        const works = await this.#check(watched.cache);
        if (signal.aborted) return;
        watched.works = works;
        if (works !== before) this.#logChange(watched);
        // A cache that comes back may have other files, for example after a power cut.
        if (works !== true) watched.comparisons.clear();
        else if (before !== true || performance.now() - surveyedMs >= this.#timing.surveyMs) {
          surveyedMs = performance.now();
          this.#survey(watched);
        }
      },
    );
  }

  #logChange({ cache, works }: Watched): void {
    const { log } = this.#deps;
    if (works === true) log.info({ cache: cacheName(cache) }, "a rack cache works");
    else log.warn({ cache: cacheName(cache), reason: works }, "a rack cache does not work");
  }

  async #check(cache: RackCache): Promise<Watched["works"]> {
    try {
      const expected = await contentOf([Buffer.from(this.token)]);
      const isOurs = await hasContent(this.#request(cache, cacheCheckPath), expected);
      return isOurs || "it does not forward requests to this head";
    } catch (error) {
      return messageOf(error);
    }
  }

  /** Compares the versions that the cache's nodes would boot, so that the cache is ready before they do. It forgets other versions. */
  #survey(watched: Watched): void {
    const planOf = this.#deps.planner();
    const images = new Map<string, Files>();
    for (const node of this.#deps.nodes()) {
      const image = this.#of(node) === watched ? planOf(node).image : undefined;
      if (image === undefined) continue;
      images.set(cacheDirectoryOf(image), { image });
      const small = this.#deps.smallInitrdOf(node, image);
      if (small !== undefined) images.set(cacheDirectoryOf(image, small.id), { image, small });
    }
    for (const [key, { result }] of watched.comparisons) {
      const ageMs = result === undefined ? 0 : performance.now() - result.atMs;
      if (!images.has(key) && ageMs > this.#timing.whileBootingMs) watched.comparisons.delete(key);
    }
    for (const files of images.values()) this.#compareIfDue(watched, files, this.#timing.idleMs);
  }

  #compareIfDue({ cache, comparisons }: Watched, files: Files, validMs: number): Comparison {
    const key = cacheDirectoryOf(files.image, files.small?.id);
    const comparison = comparisons.get(key) ?? { isSmall: files.small !== undefined };
    comparisons.set(key, comparison);
    const { result } = comparison;
    const dueMs = result?.problem === undefined ? validMs : this.#timing.surveyMs;
    if (result !== undefined && performance.now() - result.atMs < dueMs) return comparison;
    comparison.running ??= this.#limit(async () => {
      const problem = await this.#compare(cache, files);
      comparison.result = { atMs: performance.now(), ...(problem && { problem }) };
      delete comparison.running;
    });
    return comparison;
  }

  async #compare(cache: RackCache, { image, small }: Files): Promise<Explanation | undefined> {
    const name = cacheName(cache);
    const directory = cacheDirectoryOf(image, small?.id);
    for (const file of small ? (["initrd"] as const) : (["kernel", "initrd"] as const)) {
      const subject = `${small ? "a small" : "the"} ${file} of ${image.name}@${image.version}`;
      try {
        const expected = await contentOfFile(small?.path ?? image[file]);
        if (await hasContent(this.#request(cache, `${directory}/${file}`), expected)) continue;
        return {
          message: `${subject} in the cache ${name} differs from the head's`,
          hint: emptyCacheFix(name),
        };
      } catch (error) {
        const message = `cannot verify ${subject} in the cache ${name}: ${messageOf(error)}`;
        return { message, hint: `on ${cache.address}: journalctl -u nginx` };
      }
    }
    return undefined;
  }

  #request(cache: RackCache, path: string): CacheRequest {
    const { silenceMs, downloadMs } = this.#timing;
    const signal = AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(downloadMs)]);
    return { cache, path, localAddress: this.#deps.headAddress, silenceMs, signal };
  }
}

function problemsOf({ cache, works, comparisons }: Watched): Explanation[] {
  if (works === true) return [...comparisons.values()].flatMap(({ result }) => result?.problem ?? []);
  const name = cacheName(cache);
  const hint = `start nginx on ${cache.address} with the output of: provision cache config ${name}`;
  return [{ message: `the cache ${name} does not work: ${works}`, hint }];
}
