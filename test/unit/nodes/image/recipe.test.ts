import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { findRequested } from "../../../../server/nodes/image/build-recipe.ts";
import { readDerivedDefinition } from "../../../../server/nodes/image/edit/derived-definition.ts";
import { isPackageName } from "../../../../server/nodes/image/edit/package-names.ts";
import { type BuildRequest, type Recipe, resolveRecipe } from "../../../../server/nodes/image/recipe.ts";
import { AppError, errorLocation } from "../../../../server/base/lib/errors.ts";
import {
  hostArchitecture,
  type ImageArchitecture,
} from "../../../../server/state/model/image-architecture.ts";
import { imageDefinitions } from "../../../../server/paths.ts";
import { writeFiles } from "../../../support/images/apt-repository.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "provision-recipe-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

const context = () => ({
  store: join(directory, "store"),
  siteDirectory: join(directory, "site"),
  tag: "current",
});
const resolve = (request: BuildRequest): Recipe => resolveRecipe(request, context());
const define = (name: string, files: Record<string, string | Uint8Array>): void =>
  writeFiles(join(directory, "site", name), files);
const version = "20260101-0000000a";

function store(name: string, additions?: object, source?: string): void {
  const manifest = {
    name,
    version,
    architecture: "amd64",
    suite: "trixie",
    kernelVersion: "6.12",
    kernelArguments: [],
    builtAtMs: 1,
  };
  const rest = {
    inputsDigest: "a",
    rootDigest: "b",
    bytes: 1,
    node: { sha256: "0" },
    packages: {},
    additions,
    source,
  };
  writeFiles(join(directory, "store", name, version), {
    "manifest.json": JSON.stringify({ ...manifest, ...rest }),
  });
  symlinkSync(version, join(directory, "store", name, "current"));
}

describe("packages from the command line", () => {
  it("create an image on top of debian-13", () => {
    const { derived, additions, bootstrap } = resolve({ name: "work", packages: ["make", "gcc"] });
    assert.deepEqual(
      [derived?.from, derived?.packages, bootstrap],
      ["debian-13", ["gcc", "make"], undefined],
    );
    assert.deepEqual(additions, { from: "debian-13", packages: ["gcc", "make"] });
  });

  it("are kept by later builds until they are removed", () => {
    store("work", { from: "other", packages: ["gcc=1", "make"] });
    assert.deepEqual(resolve({ name: "work" }).additions, { from: "other", packages: ["gcc=1", "make"] });
    const changed = resolve({ name: "work", packages: ["gdb", "gcc=2"], removedPackages: ["make"] });
    assert.deepEqual(changed.derived?.packages, ["gcc=2", "gdb"]);
    assert.throws(() => resolve({ name: "work", removedPackages: ["bash"] }), /was not added to work/);
  });

  it("extend a built-in image under its own name", () => {
    store("debian-13", { packages: ["gcc"] });
    const bootstrap = join(imageDefinitions, "debian-13");
    const kept = resolve({ name: "debian-13" });
    assert.deepEqual([kept.bootstrap, kept.derived?.packages], [bootstrap, ["gcc"]]);
    assert.deepEqual(resolve({ name: "debian-13", removedPackages: ["gcc"] }), {
      name: "debian-13",
      bootstrap,
    });
  });

  it("extend an imported image instead of replacing it", () => {
    store("imported");
    assert.equal(resolve({ name: "imported", packages: ["gcc"] }).derived?.from, `imported@${version}`);
    assert.throws(() => resolve({ name: "imported" }), /image definition imported not found/);
  });

  it("are refused for an invalid name, and for an image that is its own base", () => {
    assert.throws(() => resolve({ name: "../x", packages: ["gcc"] }), /not a valid image name/);
    assert.throws(() => resolve({ name: "work", from: "work:canary" }), /cannot be built from itself/);
  });
});

describe("a container image as the base", () => {
  const plan = (name: string) =>
    findRequested({ name }, { ...context(), architecture: hostArchitecture, nodeBinary: process.execPath });

  for (const name of ["rocky-9", "alma-10", "ubuntu-24.04"]) {
    it(`${name} has valid packages for both architectures, and microcode only for amd64`, async () => {
      const read = (architecture: ImageArchitecture) =>
        readDerivedDefinition(join(imageDefinitions, name), name, architecture).packages;
      const format = name.startsWith("ubuntu") ? "deb" : "rpm";
      assert.deepEqual(
        read("amd64").filter((each) => !isPackageName(each, format)),
        [],
      );
      assert.match(read("amd64").join(), /microcode/);
      assert.doesNotMatch(read("arm64").join(), /microcode/);
      assert.equal(await plan(name), undefined);
    });
  }

  it("is not pulled again for added packages", () => {
    const { bootstrap, derived } = resolve({ name: "rocky-9", packages: ["gcc"] });
    assert.deepEqual(
      [bootstrap, derived?.from, derived?.packages],
      [join(imageDefinitions, "rocky-9"), "rocky-9", ["gcc"]],
    );
  });

  it("does not replace an imported image of the same name when packages are added", () => {
    store("rocky-9", undefined, "/srv/rocky.tar");
    const { bootstrap, derived } = resolve({ name: "rocky-9", packages: ["gcc"] });
    assert.deepEqual([bootstrap, derived?.from], [undefined, `rocky-9@${version}`]);
    assert.throws(() => resolve({ name: "rocky-9" }), /rocky-9 was imported/);
  });

  it("must be a valid reference, and a layout must have the tag", async () => {
    for (const from of [
      "docker://",
      "docker://Rocky",
      "docker://rocky@sha256:12",
      "docker:rocky/linux",
      "oci:",
    ]) {
      define("bad", { "image.yaml": `from: "${from}"\n` });
      assert.throws(() => resolve({ name: "bad" }), /not a valid image definition/, from);
    }
    define("local", { "image.yaml": "from: oci:./layout:9\n" });
    await assert.rejects(plan("local"), /site\/local\/layout is not an OCI layout/);
    const manifests = [{ digest: "sha256:00", annotations: { "org.opencontainers.image.ref.name": "8" } }];
    define("local", { "layout/oci-layout": "{}", "layout/index.json": JSON.stringify({ manifests }) });
    await assert.rejects(plan("local"), /has no tag 9; its tags: 8/);
  });
});

describe("a site's image definition", () => {
  it("is read with its defaults, and combined with packages from the command line", () => {
    define("gpu", {
      "image.yaml":
        "from: debian-13\npackages: [g++, a1/trixie-backports]\nrepositories:\n  - {url: 'https://example.org/apt', suite: trixie, key: k}\n",
      k: Uint8Array.of(0x99, 1),
      "rootfs/etc/motd": "",
      "customize.sh": "",
    });
    const { derived } = resolve({ name: "gpu", packages: ["gdb"] });
    assert.deepEqual(derived?.packages, ["g++", "a1/trixie-backports", "gdb"]);
    assert.deepEqual([derived.files, derived.script], ["rootfs", "customize.sh"]);
    assert.deepEqual(derived.repositories, [
      {
        url: "https://example.org/apt",
        suite: "trixie",
        components: ["main"],
        key: { armored: false, bytes: Buffer.of(0x99, 1) },
      },
    ]);
    assert.throws(() => resolve({ name: "gpu", from: "busybox" }), /cannot change the base/);
  });

  it("extends the built-in image of the same name", () => {
    define("debian-13", { "image.yaml": "from: debian-13\n" });
    assert.equal(resolve({ name: "debian-13" }).bootstrap, join(imageDefinitions, "debian-13"));
  });

  it("reports every error with its line", () => {
    define("bad", {
      "image.yaml": `name: other
from: Debian 13
packages: [gcc-, --purge, absent.deb]
repositories:
  - {url: "ftp://example.org", key: absent}
  - {url: "https://user:secret@example.org", key: private}
  - {url: "https://example.org\\nTrusted: yes", key: page}
  - {url: ./../bad, key: "https://example.org/key"}
files: outside
script: /etc/passwd
pakages: []
`,
      private: "-----BEGIN PGP PRIVATE KEY BLOCK-----",
      page: "<html>",
    });
    mkdirSync(join(directory, "elsewhere"));
    symlinkSync(join(directory, "elsewhere"), join(directory, "site/bad/outside"));
    const repositories = [0, 1, 2, 3].flatMap((index) =>
      ["url", "key"].map((key) => `${index + 5} repositories[${index}].${key}`),
    );
    assert.throws(
      () => resolve({ name: "bad" }),
      (error) => {
        assert.ok(error instanceof AppError);
        assert.deepEqual(
          error.errors.map((each) => errorLocation(each).replace(/.*image\.yaml:/, "")),
          [
            "1 name",
            "2 from",
            "3 packages[0]",
            "3 packages[1]",
            "3 packages[2]",
            ...repositories,
            "9 files",
            "10 script",
            "11 pakages",
          ],
        );
        return true;
      },
    );
  });

  it("is refused if its base is unknown or depends on it", async () => {
    const plan = (name: string) =>
      findRequested({ name }, { ...context(), architecture: "amd64", nodeBinary: process.execPath });
    define("a", { "image.yaml": "from: b\n" });
    await assert.rejects(plan("a"), /the base image b of a was not found/);
    define("b", { "image.yaml": "from: a\n" });
    await assert.rejects(plan("a"), /built from each other: a from b from a/);
  });
});
