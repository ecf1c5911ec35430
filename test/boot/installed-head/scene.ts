import { mkdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { DebianRelease } from "../../../server/features/test-beds/vagrant/base-root.ts";
import { provisionVersion } from "../../../server/paths.ts";
import { type PrivateStore, storeWithPackages } from "../../support/images/private-store.ts";
import { downloadPackages } from "../../support/installation/head-disk.ts";
import { NodeWork } from "../../support/installation/node-work.ts";
import { buildPackage, headPackages, TutorialHead } from "../../support/installation/tutorial-head.ts";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { checkOut, previousRelease } from "../../support/releases/release-checkout.ts";

export type Scene = {
  head: TutorialHead;
  /** The node's programs. A step that ends them starts them again. */
  work: NodeWork;
  /** The version of debian-13 that the node boots first, which has no tag, and the current one. */
  versions: { first: string; current: string };
};

/** The steps of a scenario, by title. */
export type Steps = Record<string, (scene: Scene) => Promise<void>>;

/** The version of the package in /opt/new.deb. It is higher than that of the previous release even before the checkout's is raised. */
export const newVersion = `${provisionVersion}+new`;

/** Returns a store with two versions of debian-13, and with busybox as a small base. */
export async function sceneImages(): Promise<{ images: PrivateStore; versions: Scene["versions"] }> {
  const images = await storeWithPackages(["tree"]);
  const tag = join(images.store, "debian-13/current");
  const versions = { first: readlinkSync(tag), current: readlinkSync(join(imageStore, "debian-13/current")) };
  rmSync(tag);
  symlinkSync(versions.current, tag);
  const busybox = readlinkSync(join(imageStore, "busybox/current"));
  mkdirSync(join(images.store, "busybox"));
  await execa("cp", ["-al", join(imageStore, "busybox", busybox), join(images.store, "busybox")]);
  symlinkSync(busybox, join(images.store, "busybox/current"));
  return { images, versions };
}

/** Boots a machine whose tutorial installs the previous release. It has the files of further packages in /opt/packages. */
export async function startMachine(release: DebianRelease, images: PrivateStore): Promise<TutorialHead> {
  const [source, packages] = [join(images.files, "previous"), join(images.files, "packages")];
  await checkOut(previousRelease.commit, source);
  const names = ["chrony", "dnsmasq", "libvirt-daemon-system", "libvirt-clients"];
  await downloadPackages({ release, packages: headPackages }, names, packages);
  const files = [
    { path: "/opt/new.deb", source: await buildPackage(images.files, { version: newVersion }) },
    { path: "/opt/packages", source: packages },
  ];
  return TutorialHead.start(images, await buildPackage(images.files, { source }), { release, files });
}

/** Follows the tutorial, and starts the node's programs. */
export async function startScene(head: TutorialHead, versions: Scene["versions"]): Promise<Scene> {
  await head.followTutorial(["--image", `debian-13@${versions.first}`]);
  return { head, versions, work: await NodeWork.start(head, "lines") };
}
