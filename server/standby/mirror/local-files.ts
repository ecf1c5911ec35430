import { hash } from "node:crypto";
import { existsSync, realpathSync, rmSync } from "node:fs";
import { lstat, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { parseDocument } from "yaml";
import type { Config } from "../../state/config/config.ts";
import { loadConfig, parseConfig } from "../../state/config/load.ts";
import { errnoOf, messageOf, orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import { ancestorsOf, collectHeadFiles, contains, hungPath } from "../../state/store/backups/collect.ts";
import type { Place } from "../../state/store/backups/contents.ts";
import { createMissing, setAside } from "../../state/store/backups/restore-files.ts";
import { programsLink, siteFileNames, sitePlaces } from "../../state/store/head-files.ts";
import { memberFiles } from "../membership.ts";
import { DirectoryWatch } from "./directory-watch.ts";
import { isOnFileServer, whyForeign } from "./foreign-storage.ts";
import { KeptCopies, type Retention } from "./kept-copies.ts";
import type { Item } from "./shared-items.ts";
import type { Location } from "./sources.ts";
import type { LocalItems, Outcome } from "./synchronizer.ts";

/** Each head keeps its own values of these keys of the configuration. */
const machineKeys = ["interface", "stateDirectory", "imageStore", "socket"];

const retention: Retention = { days: 30, bytes: 256 * 1024 ** 2 };

const configuration = "configuration/";

/** Only the existence of this file matters: it shows that Ganesha has issued the running nodes' file handles. */
const ganeshaMarker = "state/nfs/ganesha.conf";

/** Returns the HTTP services, or undefined on a head that is not active. */
export type Services = () => Parameters<typeof sitePlaces>[1] | undefined;

/** The files that a backup holds, as items with the names `PLACE/NAME`. */
export class LocalFiles implements LocalItems {
  readonly kind = "files";
  /** The last valid content of the configuration file, which can be newer than what the head runs with. */
  config: Config;
  readonly watch = new DirectoryWatch();
  readonly #services: Services;
  readonly #log: Log;
  readonly #kept: KeptCopies;
  /** The certificates and keys that were in use at the last scan. */
  #tlsFiles: readonly string[] = [];

  constructor(config: Config, services: Services, log: Log) {
    this.config = config;
    this.#services = services;
    this.#log = log;
    this.#kept = new KeptCopies(() => join(config.stateDirectory, "standby-kept"), retention, log);
  }

  baseFile = (): string => join(memberFiles(this.config.stateDirectory).directory, "mirror.json");

  scan: LocalItems["scan"] = async (sharedNames) => {
    void this.#kept.prune();
    const configError = this.#reload();
    const sharedTls = sharedNames
      .filter((name) => placeOf(name) === "tls")
      .map((name) => ({ key: this.describe(name) }));
    const places = sitePlaces(this.config, this.#services() ?? sharedTls);
    const { files } = await collectHeadFiles(this.config, places);
    const hung = hungPath();
    if (hung !== undefined) throw new Error(`${hung} does not respond`);
    this.#tlsFiles = places.tlsFiles.map((path) => resolve(path));
    const directories = files.flatMap(({ place, name, content }) => {
      const path = this.#pathOf(join(place, "/", name));
      return path === undefined ? [] : [dirname(path), ...(content === undefined ? [path] : [])];
    });
    this.watch.follow([this.config.stateDirectory, ...directories]);
    const items = new Map<string, Item>();
    const modes = new Map<string, number>();
    for (const file of files) {
      const { place, mode, content } = file;
      const name = join(place, "/", file.name);
      // Hidden names are those of version control, and of drafts that editors and the head rename a moment later.
      if (content === undefined || (place !== "tls" && name.includes("/.") && !isSiteFile(name))) continue;
      const directoryModes = await modesAbove(this.describe(name), modes);
      items.set(name, { name, digest: `${hash("sha256", content)} ${mode}`, content, mode, directoryModes });
    }
    if (existsSync(this.describe(ganeshaMarker)))
      items.set(ganeshaMarker, {
        name: ganeshaMarker,
        digest: "exists",
        content: new Uint8Array(),
        directoryModes: [0o700],
      });
    // An invalid configuration would keep the standby from taking over.
    if (configError !== undefined) items.delete(configuration);
    return { items, unreadable: new Map(configError === undefined ? [] : [[configuration, configError]]) };
  };

  locate(name: string): Location | undefined {
    const [place, path] = [placeOf(name), this.#pathOf(name)];
    if (path === undefined || this.#isProgram(name) || (place === "tls" && !this.#tlsFiles.includes(path)))
      return undefined;
    return { path, root: this.describe(`${place}/`) };
  }

  isForeign = (): boolean => false;

  async mayBeShared(name: string): Promise<boolean> {
    // Each head has its own configuration file and state directory.
    const location = name === configuration || placeOf(name) === "state" ? undefined : this.locate(name);
    return location !== undefined && (await isOnFileServer(location.path));
  }

  async isDeleted(name: string): Promise<boolean> {
    if (name === configuration) return false;
    if (this.#isProgram(name)) return true;
    if (placeOf(name) === "tls") return this.#services() !== undefined && this.locate(name) === undefined;
    const path = this.#pathOf(name);
    return (
      path === undefined ||
      (await lstat(path).then(
        (status) => status.isDirectory(),
        (error) => errnoOf(error) === "ENOENT" || errnoOf(error) === "ENOTDIR",
      ))
    );
  }

  async apply(name: string, item: Item | undefined, edited: Item | undefined): Promise<Outcome> {
    if (this.#isProgram(name)) return undefined;
    const [place, given] = [placeOf(name), this.#pathOf(name)];
    // Other programs may use a certificate that the head no longer needs.
    if (item === undefined && (given === undefined || place === "tls" || name === configuration))
      return undefined;
    if (given === undefined) return "the configuration has no template directory";
    if (item === undefined) {
      const left = await whyForeign(this.describe(`${place}/`), given, { mayBeLink: place === "state" });
      if (left !== undefined) return { left };
    }
    const content = item && (name === configuration ? this.#withMachineKeys(item.content) : item.content);
    if (edited !== undefined && (content === undefined || Buffer.compare(edited.content, content) !== 0)) {
      const differing = [{ ...edited, place, path: given, mode: 0o600 }];
      const directory = setAside({ differing }, this.config.stateDirectory, Date.now());
      this.#log.warn(
        { file: given, directory },
        "the active head's file replaces this head's, which has been saved",
      );
    }
    if (item === undefined || content === undefined) {
      this.#kept.copy(given, given);
      rmSync(given, { force: true });
      return undefined;
    }
    const path = orUndefined(() => realpathSync(given)) ?? given;
    this.#kept.copy(path, given);
    const modes = ancestorsOf(given)
      .toReversed()
      .map((each, at) => [each, item.directoryModes?.[at] ?? 0o755] as const);
    const missing = [{ place, name, path, content, mode: item.mode ?? 0o600 }];
    createMissing({ missing, directoryModes: new Map(modes) }, () => undefined);
    if (name === configuration) this.#reload();
    return undefined;
  }

  isExclusive = (name: string): boolean => placeOf(name) === "state" || isSiteFile(name);

  isPinned = (): boolean => false;

  describe = (name: string): string => this.#pathOf(name) ?? name;

  /** Returns true for the other head's programs, which earlier releases have published. Each head generates its own. */
  #isProgram(name: string): boolean {
    return placeOf(name) === "site" && contains(programsLink(this.config), this.describe(name));
  }

  #pathOf(name: string): string | undefined {
    const { file, templates, stateDirectory } = this.config;
    const bases = {
      configuration: file,
      site: dirname(file),
      template: templates,
      state: stateDirectory,
      tls: "/",
      parent: undefined,
      recipe: undefined,
    };
    const base = bases[placeOf(name)];
    return base === undefined ? undefined : resolve(base, name.slice(name.indexOf("/") + 1));
  }

  /** Returns the error if the configuration file is invalid. */
  #reload(): string | undefined {
    try {
      // The state directory cannot move while the member runs.
      this.config = { ...loadConfig(this.config.file), stateDirectory: this.config.stateDirectory };
      return undefined;
    } catch (error) {
      return messageOf(error);
    }
  }

  /** Returns the other head's configuration with this machine's keys. @throws if this version of Provision rejects it */
  #withMachineKeys(content: Uint8Array): Uint8Array {
    const { file } = this.config;
    const own = parseDocument(readOrEmpty(file));
    const merged = parseDocument(Buffer.from(content).toString());
    const valueOf = (key: string): unknown =>
      own.errors.length === 0 && own.contents !== null ? own.get(key) : Object(this.config)[key];
    const differing = machineKeys.filter((key) => merged.get(key) !== valueOf(key));
    for (const key of differing) {
      if (valueOf(key) === undefined) merged.delete(key);
      else merged.set(key, valueOf(key));
    }
    const result = Buffer.from(differing.length === 0 ? content : merged.toString({ lineWidth: 0 }));
    parseConfig(result.toString(), file);
    return result;
  }
}

function placeOf(name: string): Place {
  return name.slice(0, name.indexOf("/")) as Place;
}

/** Returns true for the files beside the configuration that the head reads. */
function isSiteFile(name: string): boolean {
  return placeOf(name) === "site" && siteFileNames.includes(name.split("/")[1] ?? "");
}

/** Returns the modes of the directories above a file, innermost first. They may be all that protects a secret. */
async function modesAbove(path: string, known: Map<string, number>): Promise<number[]> {
  const directories = ancestorsOf(path).toReversed();
  for (const each of directories) if (!known.has(each)) known.set(each, (await stat(each)).mode & 0o1777);
  return directories.map((each) => known.get(each) ?? 0o700);
}
