import { mkdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import type { ImageVersion } from "../../server/state/model/image.ts";
import { command, type CommandResult, expectSuccess, imageStore } from "./boot-lab.ts";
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

/** Creates a store with hard links to the current version of the image `name`. */
export async function privateStore(name: string): Promise<PrivateStore> {
  removeOldStores();
  const place = join(dirname(imageStore), `images-of-test-${process.pid}`);
  const store = join(place, "store");
  const version = readlinkSync(join(imageStore, name, "current"));
  mkdirSync(join(store, name), { recursive: true });
  await execa("cp", ["-al", join(imageStore, name, version), join(store, name, version)]);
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
