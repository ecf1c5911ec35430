import { hash } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Readable } from "node:stream";
import { versionFiles } from "../../nodes/image/manifest.ts";
import { removeVersions } from "../../nodes/image/removal.ts";
import { historyFile } from "../../nodes/image/tags.ts";
import { createImageCatalog, tagOfLink } from "../../nodes/image/versions.ts";
import { messageOf, orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { isImageName, isTagName, isVersionName } from "../../state/model/image-reference.ts";
import { listOrEmpty, replaceFile, replaceWith } from "../../base/os/files.ts";
import { DirectoryWatch } from "./directory-watch.ts";
import { receiveVersion, type VersionName } from "./image-copy.ts";
import type { Item } from "./shared-items.ts";
import type { LocalItems } from "./synchronizer.ts";

export type LocalImagesDeps = {
  store: () => string;
  /** Requests a version from the other head. */
  download: (version: VersionName, signal: AbortSignal) => Promise<Readable>;
  signal: AbortSignal;
  log: Log;
};

/** The time after which a copy that has failed is tried again. */
const retryMs = 10_000;

/**
 * The image store as items with the names `IMAGE/ENTRY`. The content of a version's item is its manifest, that of a tag is
 * the target of its link, and that of the history is the file.
 */
export class LocalImages implements LocalItems {
  /** The digest of each version by `NAME@VERSION`, as of the last scan. */
  versions: Readonly<Record<string, string>> = {};
  /** The copy in progress. There is one at a time, in the background. */
  copying: { version: string; percent: number; done: Promise<void> } | undefined;
  readonly watch = new DirectoryWatch();
  readonly #deps: LocalImagesDeps;
  readonly #failures = new Map<string, { reason: string; atMs: number }>();

  constructor(deps: LocalImagesDeps) {
    this.#deps = deps;
  }

  /** Returns why the last copy of a version that is still missing has failed. */
  get problem(): string | undefined {
    return this.copying === undefined ? [...this.#failures.values()].at(-1)?.reason : undefined;
  }

  baseFile = (): string => join(this.#deps.store(), ".mirror.json");

  scan: LocalItems["scan"] = async (sharedNames) => {
    const store = this.#deps.store();
    const items = new Map<string, Item>();
    const images = listOrEmpty(store).filter(isImageName);
    this.watch.follow([store, ...images.map((image) => join(store, image))]);
    for (const image of images) {
      for (const name of listOrEmpty(join(store, image)).map((entry) => `${image}/${entry}`)) {
        const content = orUndefined(() => this.#read(name));
        if (content !== undefined) items.set(name, { name, digest: hash("sha256", content), content });
      }
    }
    const versions = items.values().filter(({ name }) => isVersion(name));
    this.versions = Object.fromEntries(versions.map(({ name, digest }) => [this.describe(name), digest]));
    for (const name of this.#failures.keys()) if (!sharedNames.includes(name)) this.#failures.delete(name);
    return { items, unreadable: new Map() };
  };

  async isDeleted(name: string): Promise<boolean> {
    return lstatSync(join(this.#deps.store(), name), { throwIfNoEntry: false }) === undefined;
  }

  async apply(name: string, item: Item | undefined): Promise<string | undefined> {
    if (isVersion(name)) return item === undefined ? await this.#remove(name) : this.#copy(item);
    const path = join(this.#deps.store(), name);
    if (item === undefined) {
      rmSync(path, { force: true });
      return undefined;
    }
    mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
    if (partsOf(name).version === historyFile) {
      replaceFile(path, item.content);
      return undefined;
    }
    const target = Buffer.from(item.content).toString();
    if (!existsSync(join(dirname(path), target))) return `its version ${target} is missing`;
    replaceWith(path, (draft) => symlinkSync(target, draft));
    return undefined;
  }

  isExclusive = (): boolean => false;

  /** Nodes may be running any version of the active head. */
  isPinned = isVersion;

  describe = (name: string): string => name.replace("/", isVersion(name) ? "@" : ":");

  #read(name: string): Buffer | undefined {
    const path = join(this.#deps.store(), name);
    const entry = partsOf(name).version;
    if (entry === historyFile) return readFileSync(path);
    if (!isVersion(name)) return isTagName(tagOfLink(entry)) ? readlinkSync(path, "buffer") : undefined;
    const manifest = readFileSync(join(path, versionFiles.manifest));
    // A damaged manifest must not replace the other head's version.
    return Object(JSON.parse(manifest.toString())).version === entry ? manifest : undefined;
  }

  async #remove(name: string): Promise<string | undefined> {
    const store = this.#deps.store();
    const tags = createImageCatalog(store).find(this.describe(name))?.tags ?? [];
    if (tags.length > 0) return `it is kept until the tag ${tags[0]} can move`;
    await removeVersions(store, [partsOf(name)]);
    return undefined;
  }

  /** Starts the copy if it can. The next comparison after its end finds the version equal. */
  #copy({ name, content }: Item): string {
    const { store, download, signal, log } = this.#deps;
    const version = this.describe(name);
    const failure = this.#failures.get(name);
    if (this.copying?.version === version) return `${this.copying.percent} % has been copied`;
    if (failure !== undefined && performance.now() - failure.atMs < retryMs) return failure.reason;
    if (this.copying !== undefined) return "its copy has not started";
    const done = receiveVersion(store(), {
      manifest: Buffer.from(content),
      open: () => download(partsOf(name), signal),
      onProgress: (percent) => void (copying.percent = percent),
      signal,
    })
      .then(() => {
        this.#failures.delete(name);
        return log.info({ version }, "copied an image version from the other head");
      })
      .catch((error: unknown) => {
        const reason = messageOf(error);
        this.#failures.set(name, { reason, atMs: performance.now() });
        if (reason !== failure?.reason && !signal.aborted)
          log.warn({ version, reason }, "cannot copy an image version");
      })
      .finally(() => (this.copying = undefined));
    const copying = { version, percent: 0, done };
    this.copying = copying;
    return failure?.reason ?? "0 % has been copied";
  }
}

function partsOf(item: string): VersionName {
  const [name = "", version = ""] = item.split("/");
  return { name, version };
}

function isVersion(item: string): boolean {
  return isVersionName(partsOf(item).version);
}
