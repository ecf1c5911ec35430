import { hash } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readFileSync, readlinkSync, symlinkSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Readable } from "node:stream";
import { parseJson } from "../../../common/parse-json.ts";
import { versionFiles } from "../../nodes/image/manifest.ts";
import { historyFile } from "../../nodes/image/tags.ts";
import { createImageCatalog, tagOfLink } from "../../nodes/image/versions.ts";
import { messageOf, orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { isImageName, isTagName, isVersionName } from "../../state/model/image-reference.ts";
import { listOrEmpty, replaceFile, replaceWith } from "../../base/os/files.ts";
import { DirectoryWatch } from "./directory-watch.ts";
import { whyForeign } from "./foreign-storage.ts";
import { receiveVersion, type VersionName } from "./image-copy.ts";
import { KeptCopies, type Retention } from "./kept-copies.ts";
import type { Item } from "./shared-items.ts";
import type { Location } from "./sources.ts";
import type { LocalItems, Outcome } from "./synchronizer.ts";

export type LocalImagesDeps = {
  store: () => string;
  /** Requests a version from the other head. */
  download: (version: VersionName, signal: AbortSignal) => Promise<Readable>;
  signal: AbortSignal;
  log: Log;
};

const retention: Retention = { days: 7, bytes: 32 * 1024 ** 3 };

/** The time after which a copy that has failed is tried again. */
const retryMs = 10_000;

/**
 * The image store as items with the names `IMAGE/ENTRY`. The content of a version's item is its manifest, that of a tag is
 * the target of its link, and that of the history is the file.
 */
export class LocalImages implements LocalItems {
  readonly kind = "images";
  /** The digest of each version by `NAME@VERSION`, as of the last scan. */
  versions: Readonly<Record<string, string>> = {};
  /** The copy in progress. There is one at a time, in the background. */
  copying: { version: string; percent: number; done: Promise<void> } | undefined;
  readonly watch = new DirectoryWatch();
  readonly #deps: LocalImagesDeps;
  readonly #kept: KeptCopies;
  readonly #failures = new Map<string, { reason: string; atMs: number }>();

  constructor(deps: LocalImagesDeps) {
    this.#deps = deps;
    this.#kept = new KeptCopies(() => join(deps.store(), ".standby-kept"), retention, deps.log);
  }

  /** Returns why the last copy of a version that is still missing has failed. */
  get problem(): string | undefined {
    return this.copying === undefined ? [...this.#failures.values()].at(-1)?.reason : undefined;
  }

  baseFile = (): string => join(this.#deps.store(), ".mirror.json");

  scan: LocalItems["scan"] = async (sharedNames) => {
    const store = this.#deps.store();
    void this.#kept.prune();
    const items = new Map<string, Item>();
    const images = listOrEmpty(store).filter(isImageName);
    this.watch.follow([store, ...images.map((image) => join(store, image))]);
    for (const image of images) {
      for (const name of listOrEmpty(join(store, image)).map((entry) => `${image}/${entry}`)) {
        const content = this.#read(name);
        if (content !== undefined) items.set(name, { name, digest: hash("sha256", content), content });
      }
    }
    const versions = items.values().filter(({ name }) => isVersion(name));
    this.versions = Object.fromEntries(versions.map(({ name, digest }) => [this.describe(name), digest]));
    for (const name of this.#failures.keys()) if (!sharedNames.includes(name)) this.#failures.delete(name);
    return { items, unreadable: new Map() };
  };

  locate(name: string): Location {
    const root = resolve(this.#deps.store());
    return { root, path: join(root, name), isOpaque: true };
  }

  isForeign = ({ name, content }: Item): boolean => !isStoreEntry(name, Buffer.from(content).toString());

  mayBeShared = async (): Promise<boolean> => false;

  async isDeleted(name: string): Promise<boolean> {
    return lstatSync(join(this.#deps.store(), name), { throwIfNoEntry: false }) === undefined;
  }

  async apply(name: string, item: Item | undefined): Promise<Outcome> {
    if (item === undefined) return await this.#remove(name);
    if (this.isForeign(item)) return "it is damaged on the active head";
    if (isVersion(name)) return this.#copy(item);
    const { path } = this.locate(name);
    if (this.#read(name) === undefined && !(await this.isDeleted(name)))
      return `${path} is in the way; Provision did not create it, or it is damaged`;
    mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
    if (partsOf(name).version === historyFile) {
      this.#kept.copy(path, name);
      replaceFile(path, item.content);
      return undefined;
    }
    const target = Buffer.from(item.content).toString();
    if (!existsSync(join(dirname(path), target))) return `its version ${target} is missing`;
    this.#kept.copy(path, name);
    replaceWith(path, (draft) => symlinkSync(target, draft));
    return undefined;
  }

  isExclusive = (): boolean => false;

  /** Nodes may be running any version of the active head. */
  isPinned = isVersion;

  describe = (name: string): string => name.replace("/", isVersion(name) ? "@" : ":");

  /** Returns undefined for anything that is damaged or belongs to another program. */
  #read(name: string): Buffer | undefined {
    const { path } = this.locate(name);
    const content = orUndefined(() => {
      if (isTagName(tagOfLink(partsOf(name).version))) return readlinkSync(path, "buffer");
      if (isVersion(name)) return readFileSync(join(path, versionFiles.manifest));
      return partsOf(name).version === historyFile && lstatSync(path).isFile()
        ? readFileSync(path)
        : undefined;
    });
    return content !== undefined && isStoreEntry(name, content.toString()) ? content : undefined;
  }

  async #remove(name: string): Promise<Outcome> {
    if (this.#read(name) === undefined) return undefined;
    const { root, path } = this.locate(name);
    // The directory of a version can itself be a link or a mount.
    const left = await whyForeign(root, isVersion(name) ? join(path, versionFiles.manifest) : path, {
      mayBeLink: true,
    });
    if (left !== undefined) return { left };
    const tags = isVersion(name) ? (createImageCatalog(root).find(this.describe(name))?.tags ?? []) : [];
    if (tags.length > 0) return `it is kept until the tag ${tags[0]} can move`;
    this.#kept.move(path, name);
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
      kept: this.#kept,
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

/** Checks the content, because the store can be a directory such as /srv, in which other programs use the same names. */
function isStoreEntry(item: string, content: string): boolean {
  const { name, version } = partsOf(item);
  if (version === historyFile)
    return content.split("\n").some((line) => ["atMs", "tag"].every((key) => key in Object(parseJson(line))));
  if (!isVersion(item)) return isVersionName(content);
  const manifest = Object(parseJson(content)) as Partial<VersionName>;
  return manifest.name === name && manifest.version === version;
}

function partsOf(item: string): VersionName {
  const [name = "", version = ""] = item.split("/");
  return { name, version };
}

function isVersion(item: string): boolean {
  return isVersionName(partsOf(item).version);
}
