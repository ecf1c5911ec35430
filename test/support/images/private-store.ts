import { hash } from "node:crypto";
import { mkdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import type { ImageVersion } from "../../../server/state/model/image.ts";
import { command, type CommandResult, expectSuccess, imageStore } from "../lab/boot-lab.ts";
import { removeOldStores } from "./broken-images.ts";

/** An image store for one test file, so that its builds change nothing in the shared store. */
export type PrivateStore = {
  store: string;
  /** A directory beside the store for the test's own files. */
  files: string;
  /** Runs an image command on the store; never rejects. */
  run: (words: readonly string[], input?: string) => Promise<CommandResult>;
  /** Runs a command that creates a version; rejects unless it succeeds. */
  create: (words: readonly string[], input?: string) => Promise<{ version: ImageVersion; cached?: boolean }>;
  remove: () => void;
};

/** Stores of images that tests need but do not examine the build of. They are kept between runs. */
const keptStores = join(dirname(imageStore), "test-images");

/**
 * Returns the kept store `name`, after the shell script `build` has run on it. The script gets the store as $1, and `words`. Only one
 * test file builds at a time, and `build-image` returns at once if the image's inputs have not changed.
 */
export async function keptStore(name: string, build: string, ...words: string[]): Promise<string> {
  const store = join(keptStores, name);
  mkdirSync(store, { recursive: true });
  await execa("flock", [store, "sh", "-ec", build, "sh", store, ...words]);
  return store;
}

/** Returns the kept store `name` with the current debian-13, after the shell script `build` has run as for `keptStore`. */
export function storeOnBase(name: string, build = "", ...words: string[]): Promise<string> {
  // Images that derive from an earlier base are of no further use.
  const script = `if [ ! -e "$1/base-$3" ]; then
      rm -rf "$1"/*; mkdir "$1/debian-13"; cp -al "$2/debian-13/$3" "$1/debian-13"
      ln -s "$3" "$1/debian-13/current"; touch "$1/base-$3"
    fi
    ${build}`;
  return keptStore(name, script, imageStore, readlinkSync(join(imageStore, "debian-13/current")), ...words);
}

/** Creates a store whose debian-13 has these packages too. Only the first test that asks for them builds the image. */
export async function storeWithPackages(packages: readonly string[]): Promise<PrivateStore> {
  const version = readlinkSync(join(imageStore, "debian-13/current"));
  const list = [...new Set(packages)].toSorted().join(",");
  const name = `packages-${hash("sha256", list).slice(0, 8)}`;
  const build = '"$4" build-image debian-13 --package "$5" --image-store "$1"';
  const images = await privateStore("debian-13", await storeOnBase(name, build, command, list));
  // A test that adds further packages builds on the base again.
  await execa("cp", ["-al", join(imageStore, "debian-13", version), join(images.store, "debian-13")]);
  return images;
}

/** Creates a store with hard links to the current version of the image `name` in the store `source`. */
export async function privateStore(name: string, source = imageStore): Promise<PrivateStore> {
  removeOldStores();
  const place = join(dirname(imageStore), `images-of-test-${process.pid}`);
  const store = join(place, "store");
  const version = readlinkSync(join(source, name, "current"));
  mkdirSync(join(store, name), { recursive: true });
  await execa("cp", ["-al", join(source, name, version), join(store, name, version)]);
  symlinkSync(version, join(store, name, "current"));
  const run: PrivateStore["run"] = (words, input = "") =>
    execa(command, [...words, "--image-store", store], { reject: false, input });
  return {
    store,
    files: join(place, "files"),
    run,
    create: async (words, input) =>
      JSON.parse(expectSuccess(await run([...words, "--json"], input), words).stdout),
    remove: () => rmSync(place, { recursive: true, force: true }),
  };
}
