import { randomUUID } from "node:crypto";
import { globSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { silentLog as log } from "../../../server/base/lib/log.ts";
import { LocalFiles } from "../../../server/standby/mirror/local-files.ts";
import { LocalImages } from "../../../server/standby/mirror/local-images.ts";
import { differenceProblems } from "../../../server/standby/mirror/report.ts";
import type { Item, SharedItems } from "../../../server/standby/mirror/shared-items.ts";
import { Synchronizer } from "../../../server/standby/mirror/synchronizer.ts";
import { loadConfig } from "../../../server/state/config/load.ts";
import { temporaryDirectory } from "../general/temporary.ts";

type Head = "a" | "b";

export type MirrorScene = {
  /** Returns a path in the scene. Each head has `etc`, `state` and `images` below its name, and both use `mnt/templates`. */
  at: (name: string) => string;
  write: (name: string, content?: string, mode?: number) => void;
  shared: Record<"files" | "images", SharedItems>;
  /** Starts a head, compares once, and returns its problems. Only what is on its disk remains for the next call. */
  compare: (head: Head, role: "active" | "standby") => Promise<string>;
  /** Compares on `a` as the active head, then on `b`, and returns the problems of both. */
  round: () => Promise<string>;
  /** Returns the copies of a file that `b` has kept. */
  kept: (name: string) => string[];
};

/** Creates two heads whose mirrors share a map in place of etcd. */
export function mirrorScene(t: TestContext): MirrorScene {
  const directory = temporaryDirectory(t);
  const at = (name: string): string => join(directory, name);
  const write: MirrorScene["write"] = (name, content = "original", mode = 0o644) => {
    mkdirSync(dirname(at(name)), { recursive: true });
    writeFileSync(at(name), content, { mode });
  };
  for (const head of ["a", "b"]) {
    const network = {
      interface: "eth9",
      address: "10.9.0.1",
      subnet: "10.9.0.0/24",
      pool: "10.9.0.200-10.9.0.250",
    };
    const own = {
      stateDirectory: at(`${head}/state`),
      imageStore: at(`${head}/images`),
      socket: at(`${head}/api.sock`),
    };
    for (const each of [own.stateDirectory, own.imageStore]) mkdirSync(each, { recursive: true });
    write(
      `${head}/etc/provision.yaml`,
      JSON.stringify({ ...network, ...own, sharedDirectory: at("shared"), templates: at("mnt/templates") }),
    );
  }
  const shared = { files: itemsInMemory(), images: itemsInMemory() };
  const compare: MirrorScene["compare"] = async (head, role) => {
    const config = loadConfig(at(`${head}/etc/provision.yaml`));
    const download = (): Promise<never> => Promise.reject(new Error("the other head is unreachable"));
    const locals = {
      files: new LocalFiles(config, () => (role === "active" ? [] : undefined), log),
      images: new LocalImages({ store: () => config.imageStore, download, signal: t.signal, log }),
    };
    const differences = async (
      kind: keyof typeof locals,
    ): Promise<NonNullable<Synchronizer["differences"]>> => {
      const set = new Synchronizer(locals[kind], shared[kind], at(`${head}/state/heads`));
      await set.compare(role === "active", "always", t.signal);
      locals[kind].watch.follow([]);
      return set.differences ?? [];
    };
    const problems = differenceProblems(await differences("files"), await differences("images"));
    await locals.images.copying?.done;
    return problems
      .map(
        ({ message, blocks }) =>
          `${head}${blocks ? " (blocks)" : ""}: ${message.replaceAll(`${directory}/`, "")}\n`,
      )
      .join("");
  };
  return {
    at,
    write,
    shared,
    compare,
    round: async () => (await compare("a", "active")) + (await compare("b", "standby")),
    kept: (name) => globSync(at(`b/state/standby-kept/*${at(name)}`)),
  };
}

function itemsInMemory(): SharedItems {
  const items = new Map<string, Item>();
  const set: Pick<SharedItems, keyof SharedItems> = {
    epoch: undefined,
    items: () => new Map(items),
    refresh: async () => undefined,
    write: async (changes) => {
      for (const [name, item] of changes) {
        if (item === undefined) items.delete(name);
        else items.set(name, item);
      }
      return new Map();
    },
    replace: (all) => {
      items.clear();
      set.epoch = randomUUID();
      return set.write(all);
    },
  };
  return set as SharedItems;
}
