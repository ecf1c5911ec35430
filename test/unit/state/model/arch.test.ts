import assert from "node:assert/strict";
import { test } from "node:test";
import {
  architectureNamed,
  architectureOf,
  loaderFiles,
  loaderKinds,
  loaderOf,
  placesOfLoader,
  raspberryPi,
} from "../../../../server/state/model/arch.ts";

/** The numbers in the IANA registry "Processor Architecture Types" whose firmware boots over HTTP. */
const httpCodes = new Set([15, 16, 17, 18, 19, 20, 23, 24, 26, 28, 30, 38, 40]);

test("all 42 assigned numbers have a name and the transport that the IANA registry lists", () => {
  for (let code = 0; code < 42; code += 1) {
    const { name, transport } = architectureOf(code);
    assert.doesNotMatch(name, /^arch-/, String(code));
    assert.equal(transport, httpCodes.has(code) ? "http" : "tftp", `${code} ${name}`);
    assert.equal(name.endsWith("-http"), httpCodes.has(code), `${code} ${name}`);
  }
  assert.deepEqual(architectureOf(42), { name: "arch-42", family: "other", transport: "tftp" });
  assert.equal(architectureOf(41), raspberryPi);
});

test("a firmware type is found by its name, and x86-64 has two numbers", () => {
  for (let code = 0; code < 42; code += 1) {
    const row = architectureOf(code);
    assert.deepEqual(architectureNamed(row.name), row);
  }
  assert.deepEqual(architectureOf(9), architectureOf(7));
  assert.equal(architectureNamed("arch-77").loader, undefined);
});

test("loaders exist for the supported firmware types, and loaderFiles lists all of them", () => {
  const withLoader = Array.from({ length: 42 }, (_, code) => code).filter(
    (code) => architectureOf(code).loader !== undefined,
  );
  assert.deepEqual(withLoader, [0, 7, 9, 11, 16, 19, 22]);
  const files = loaderKinds.flatMap((kind) => withLoader.map((code) => loaderOf(architectureOf(code), kind)));
  assert.deepEqual(
    new Set([...files, "grubx64.efi", "ldlinux.c32"]),
    new Set(loaderFiles()),
    "shim asks for its GRUB by itself, PXELINUX for its module",
  );
});

test("BIOS gets PXELINUX if configured and otherwise iPXE; UEFI gets GRUB if configured", () => {
  assert.equal(loaderOf(architectureOf(0), "pxelinux"), "lpxelinux.0");
  assert.equal(loaderOf(architectureOf(7), "pxelinux"), "snponly.efi");
  assert.equal(loaderOf(architectureOf(0), "grub"), "undionly.kpxe");
  assert.equal(loaderOf(architectureOf(7), "grub"), "grubnetx64.efi");
  assert.equal(loaderOf(architectureOf(16), "ipxe"), "snponly.efi");
  assert.equal(loaderOf(architectureOf(16), "grub"), "grubhttpx64.efi");
  assert.equal(loaderOf(architectureOf(6), "grub"), undefined);
});

test("shim falls back to GRUB, and then to iPXE, if the firmware type lacks it", () => {
  const files = [7, 9, 11, 16, 0, 6].map((code) => loaderOf(architectureOf(code), "shim"));
  const signed = "shimx64.efi";
  assert.deepEqual(files, [signed, signed, "grubnetaa64.efi", "grubhttpx64.efi", "undionly.kpxe", undefined]);
});

test("a signed loader is searched only in the site's directory, at Debian's path for signed files and in the node image package", () => {
  const directories = ["/own", "/usr/lib/grub/x86_64-efi/monolithic"];
  const paths = (file: string): string[] =>
    placesOfLoader(file, directories).map((place) => `${place.directory}/${place.file}`);
  assert.deepEqual(paths("snponly.efi"), ["/own/snponly.efi", `${directories[1]}/snponly.efi`]);
  assert.deepEqual(paths("shimx64.efi"), [
    "/own/shimx64.efi",
    "/usr/lib/shim/shimx64.efi.signed",
    "/usr/lib/provision-node-image/loaders/shimx64.efi",
  ]);
  const signedGrub = "/usr/lib/grub/x86_64-efi-signed/grubnetx64.efi.signed";
  assert.deepEqual(paths("grubx64.efi"), [
    "/own/grubx64.efi",
    signedGrub,
    "/usr/lib/provision-node-image/loaders/grubx64.efi",
  ]);
  assert.equal(paths("/grubx64.efi").at(1), signedGrub);
});
