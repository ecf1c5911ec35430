import { createHash } from "node:crypto";
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { describeFiles } from "../../server/nodes/image/inputs.ts";
import { createImageCatalog, manifestOf } from "../../server/nodes/image/versions.ts";
import { imageStore } from "../support/boot-lab.ts";
import { checkOut } from "../support/release-checkout.ts";
import type { Workplace } from "./workplace.ts";

/** The release that the suites for boots and for two heads compare with. */
export const release = { commit: "ff603eab", name: "release 0.3.0" };

/** The command of a version of Provision, and a store with the debian-13 that this version has built. */
export type Installation = { command: string; store: string };

/** Checks the release out. Its image is kept in the cache; it is copied from the image store if that still has one, and built otherwise. */
export async function installRelease(workplace: Workplace): Promise<Installation> {
  const checkout = workplace.scratch("release");
  await checkOut(release.commit, checkout);
  const command = join(checkout, "scripts/provision");
  const store = join(workplace.cache, `images-${release.commit}`);
  if (existsSync(join(store, "debian-13/current"))) return { command, store };

  const digest = createHash("sha256")
    .update(describeFiles(join(checkout, "images/common")))
    .digest("hex");
  const found = createImageCatalog(imageStore)
    .list()
    .find(
      (image) =>
        image.name === "debian-13" &&
        image.architecture === "amd64" &&
        image.source === undefined &&
        manifestOf(image)?.commonDigest === digest,
    );
  if (found === undefined) {
    workplace.say(`root, building the image of ${release.name}`);
    await execa(command, ["build-image", "debian-13", "--image-store", store]);
  } else {
    const directory = workplace.scratch("image");
    await execa("cp", ["--archive", dirname(found.root), directory]);
    symlinkSync(found.version, join(directory, "current"));
    rmSync(store, { recursive: true, force: true });
    mkdirSync(store);
    await execa("chmod", ["755", store, directory]);
    renameSync(directory, join(store, "debian-13"));
  }
  return { command, store };
}
