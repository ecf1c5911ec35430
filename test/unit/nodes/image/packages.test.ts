import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { checkPackageManager } from "../../../../server/nodes/image/edit/check-base.ts";
import type { DerivedDefinition } from "../../../../server/nodes/image/edit/derived-definition.ts";
import { isPackageName } from "../../../../server/nodes/image/edit/package-names.ts";
import { packageFormatOf, packageManagerOf } from "../../../../server/nodes/image/packages.ts";
import { createEditProgressReader } from "../../../../server/nodes/image/progress.ts";
import { AppError, errorLocation } from "../../../../server/base/lib/errors.ts";
import { emptyFiles, osRelease, temporaryTree } from "../../../support/images/image-trees.ts";

const dpkg = {
  "var/lib/dpkg/status": "Package: bash\nStatus: install ok installed\nVersion: 5\n",
  "usr/bin/apt-get": "",
};
const rpm = emptyFiles("usr/lib/sysimage/rpm/rpmdb.sqlite", "usr/bin/dnf");

describe("the package manager of a tree", () => {
  for (const [tree, files, format, manager] of [
    ["Ubuntu with dnf installed", { ...osRelease.ubuntu, ...dpkg, ...rpm }, "deb", "apt"],
    ["Rocky Linux with dpkg installed", { ...osRelease.rocky, ...dpkg, ...rpm }, "rpm", "dnf"],
    ["Fedora with only dnf5", { ...osRelease.fedora, "usr/bin/dnf5": "" }, "rpm", "dnf"],
    [
      "an unknown system with an empty dpkg database",
      { ...dpkg, "var/lib/dpkg/status": "", ...rpm },
      "rpm",
      "dnf",
    ],
    ["an unknown system with dpkg's packages", { ...dpkg, ...rpm }, "deb", "apt"],
    ["a system without packages", {}, undefined, "none"],
  ] as const) {
    it(`is ${manager} for ${tree}`, (context) => {
      const root = temporaryTree(context, files);
      assert.deepEqual([packageFormatOf(root), packageManagerOf(root)], [format, manager]);
    });
  }
});

describe("a definition's packages", () => {
  const definition = (fields: Partial<DerivedDefinition>): DerivedDefinition => ({
    from: "base",
    packages: [],
    components: [],
    repositories: [],
    kernelArguments: [],
    drivers: [],
    ...fields,
  });

  function refused(root: string, fields: Partial<DerivedDefinition>): string[] {
    try {
      checkPackageManager({ root, reference: "base" }, definition(fields));
      return [];
    } catch (error) {
      assert.ok(error instanceof AppError);
      return error.errors.map(errorLocation);
    }
  }

  it("have the names that dnf accepts, and never look like an option", () => {
    const names = [
      "NetworkManager",
      "microcode_ctl",
      "gcc-c++",
      "zfs-2:2.2.4-1.el9.x86_64",
      "perl(JSON::PP)",
    ];
    for (const name of [...names, "@Development Tools", "@nvidia-driver:open-dkms/fm"])
      assert.ok(isPackageName(name, "rpm"), name);
    for (const name of ["--nogpgcheck", "gcc-", "@", "a\nb", "a b", "kernel*", "tool.rpm", ""])
      assert.ok(!isPackageName(name), name);
  });

  it("must be those of the base's package manager", (context) => {
    const packages = ["gcc", "gcc=4:14.2.0-1", "./a.deb", "NetworkManager", "./a.rpm"];
    const repositories = [{ url: "https://example.org", suite: "noble", components: ["main"] }];
    assert.deepEqual(refused(temporaryTree(context, dpkg), { packages, repositories }), [
      "package NetworkManager",
      "package ./a.rpm",
    ]);
    assert.deepEqual(refused(temporaryTree(context, rpm), { packages, repositories }), [
      "package gcc=4:14.2.0-1",
      "package ./a.deb",
      "repository https://example.org",
    ]);
  });

  it("are refused for a base whose dnf is microdnf", (context) => {
    const root = temporaryTree(context, { ...osRelease.rocky, "usr/bin/microdnf": "" });
    symlinkSync("/usr/bin/microdnf", join(root, "usr/bin/dnf"));
    const check = (packages: string[]): void =>
      checkPackageManager({ root, reference: "base" }, definition({ packages }));
    assert.throws(() => check(["gcc"]), /base has no dnf, only microdnf/);
    check([]);
  });
});

it("the progress of an installation follows dnf 4 and dnf5", () => {
  const read = createEditProgressReader();
  const lines = [
    "==> installing packages",
    "  Preparing        :                                                        1/1 ",
    "  Installing       : pinned-1.0-1.el9.noarch                                2/5 ",
    "[3/4] Installing pinned-0:1.0-1.el9.noa 100% | 132.8 KiB/s | 136.0   B |  00m00s",
  ];
  assert.deepEqual(
    lines.map((line) => read(line)?.percent),
    [20, undefined, 36, 50],
  );
});
