import assert from "node:assert/strict";
import { test } from "node:test";
import { loaderDirectories } from "../../../../server/netboot/boot/loader-directories.ts";
import type { ImageCatalog, ImageVersion } from "../../../../server/state/model/image.ts";

const site = { loaderDirectory: "/srv/loaders", stateDirectory: "/state" };
const inImage = "/images/arm/usr/lib/provision/loaders";
const catalog: Pick<ImageCatalog, "find"> = {
  find: (name, architecture) =>
    name === "debian-13" && architecture === "arm64" ? ({ root: "/images/arm" } as ImageVersion) : undefined,
};

test("the arm64 image supplies arm64 loaders, after the head's own directories", () => {
  for (const file of ["ipxe-arm64.efi", "/grubnetaa64.efi"]) {
    const directories = loaderDirectories(site, catalog, file);
    assert.deepEqual([directories[0], directories.at(-1)], ["/srv/loaders", inImage]);
  }
});

test("no other file is served from the image", () => {
  assert.equal(loaderDirectories(site, catalog, "snponly.efi").includes(inImage), false);
});
