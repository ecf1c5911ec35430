import { readFileSync, readdirSync, readlinkSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { imageStore } from "../lab/boot-lab.ts";

/** An image store of its own with whole and broken copies of the image; its files are hard links, so it costs nothing. */
export type BrokenImages = {
  store: string;
  /** Takes the root file system of `no-root` away, and puts it back. */
  takeRootAway: () => void;
  putRootBack: () => void;
  remove: () => void;
};

/** `debian-13` as it is, and two copies of `busybox`: `no-kernel`, and `no-root`, whose root can be removed. */
export async function brokenImages(): Promise<BrokenImages> {
  // On the same file system, for the links, and with a path that can be exported.
  const store = join(dirname(imageStore), `images-of-test-${process.pid}`);
  for (const [name, original] of [
    ["debian-13", "debian-13"],
    ["no-kernel", "busybox"],
    ["no-root", "busybox"],
  ] as const) {
    const version = readlinkSync(join(imageStore, original, "current"));
    await execa("mkdir", ["-p", join(store, name)]);
    await execa("cp", ["-al", join(imageStore, original, version), join(store, name, version)]);
    await execa("ln", ["-s", version, join(store, name, "current")]);
    rename(join(store, name, version, "manifest.json"), name);
  }
  rmSync(join(store, "no-kernel/current", "vmlinuz"));
  const root = join(store, "no-root/current", "rootfs.squashfs");
  return {
    store,
    takeRootAway: () => renameSync(root, `${root}-away`),
    putRootBack: () => renameSync(`${root}-away`, root),
    remove: () => rmSync(store, { recursive: true, force: true }),
  };
}

/** A manifest tells the image's name. Removed first: the file is a link to the real image's. */
function rename(manifest: string, name: string): void {
  const content = JSON.parse(readFileSync(manifest, "utf8")) as object;
  rmSync(manifest);
  writeFileSync(manifest, JSON.stringify({ ...content, name }));
}

/** Stores that killed test runs have left. */
export function removeOldStores(): void {
  const parent = dirname(imageStore);
  for (const name of readdirSync(parent)) {
    const pid = /^images-of-test-(\d+)$/.exec(name)?.[1];
    if (pid !== undefined && !readdirSync("/proc").includes(pid)) {
      rmSync(join(parent, name), { recursive: true, force: true });
    }
  }
}
