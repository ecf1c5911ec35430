import assert from "node:assert/strict";
import { test } from "node:test";
import { ipxeAgeChecks } from "../../../../server/netboot/boot/doctor.ts";
import type { Config } from "../../../../server/state/config/config.ts";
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

const debian = {
  name: "debian-13",
  architecture: "amd64",
  current: true,
  root: "/images/pc",
} as ImageVersion;
const imageIpxe = "/images/pc/usr/lib/provision/loaders";
const fresh = { ...site, loaderDirectory: "/usr/lib/ipxe", imageIpxe: true };

test("with imageIpxe, the image's iPXE precedes the distribution's, but not the administrator's", () => {
  const firstTwo = (config: typeof site, file = "snponly.efi"): string[] =>
    loaderDirectories(config, { find: () => debian }, file).slice(0, 2);
  assert.deepEqual(firstTwo(fresh), [imageIpxe, "/usr/lib/ipxe"]);
  assert.deepEqual(firstTwo(fresh, "/undionly.kpxe"), [imageIpxe, "/usr/lib/ipxe"]);
  assert.deepEqual(firstTwo({ ...fresh, ...site }), ["/srv/loaders", imageIpxe]);
  assert.deepEqual(firstTwo(fresh, "shimx64.efi"), ["/usr/lib/ipxe", "/state/loaders"]);
  assert.deepEqual(firstTwo({ ...site, loaderDirectory: "/usr/lib/ipxe" }), [
    "/usr/lib/ipxe",
    "/state/loaders",
  ]);
});

test("doctor names the step that replaces an iPXE that cannot retry", () => {
  const fixes = (change: object, isInImage: boolean): string[] => {
    const read = (path: string): Buffer => {
      if (path.startsWith("/usr/lib/ipxe/")) return Buffer.from("MZ");
      if (isInImage && path.startsWith(imageIpxe)) return Buffer.from("MZ autoexec.ipxe");
      throw new Error("ENOENT");
    };
    const config = { ...fresh, file: "p.yaml", ...change } as Config;
    return ipxeAgeChecks({ config, images: [debian] }, read).map(({ hint }) => hint ?? "");
  };
  assert.deepEqual(fixes({}, true), []);
  assert.deepEqual(fixes({}, false), ["provision build-image debian-13 --architecture amd64"]);
  assert.match(fixes({ imageIpxe: undefined }, true).join(), /^set imageIpxe to true in p\.yaml/);
  assert.deepEqual(fixes({ imageIpxe: false }, true), []);
});
