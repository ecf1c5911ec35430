import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { noChanges } from "../../../../server/nodes/image/edit/derived-definition.ts";
import { replacedKernels } from "../../../../server/nodes/image/edit/kernel-packages.ts";
import { packagesToInstall } from "../../../../server/nodes/image/edit/packages-to-install.ts";
import { resolveRecipe } from "../../../../server/nodes/image/recipe.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { writeFiles } from "../../../support/images/apt-repository.ts";
import { addVersion } from "../../../support/images/image-versions.ts";

const [cloud, rt] = ["linux-image-cloud-amd64", "linux-image-rt-amd64"];

/** Returns the list of the next build, after a version that lists `listed` and has `installed`. */
function nextList(t, listed, installed, request = {}, status = "") {
  const store = temporaryDirectory(t);
  const additions = { from: "debian-13", packages: listed };
  const reference = addVersion(store, "work", 1, "current", { additions, packages: installed });
  writeFiles(join(store, reference.replace("@", "/"), "rootfs"), { "var/lib/dpkg/status": status });
  const context = { store, siteDirectory: join(store, "none"), tag: "current" };
  return resolveRecipe({ name: "work", ...request }, context).additions?.packages;
}

test("a kernel replaces the packages of other kernels, and nothing else", () => {
  const file = `linux-image-6.2.0-rc1/${"0".repeat(64)}/linux-image-6.2.0-rc1-1.deb`;
  for (const [later, replaced, kept] of [
    [
      rt,
      [cloud, file, "linux-headers-amd64", "linux-image-amd64=6.1-1"],
      ["linux-headers-rt-amd64", "linux-perf"],
    ],
    [file, [cloud], ["linux-headers-6.2.0-rc1", "linux-libc-dev", "linux-image-6.1-dbg"]],
    ["linux-generic-hwe-24.04", ["linux-generic", "linux-modules-extra-6.8.0-1-generic"], ["linux-firmware"]],
    [
      "kernel-5.14.0-503.el9",
      ["kernel-rt", "kernel-core-5.14.0-427.el9"],
      ["kernel-tools", "kernel-headers"],
    ],
    ["kernel-5.14.0-503.el9.x86_64", ["kernel-rt.x86_64"], ["kernel-modules-extra-5.14.0-503.el9"]],
    ["linux-headers-rt-amd64", [], [cloud]],
    ["htop", [], [cloud, rt]],
  ] as const)
    assert.deepEqual(replacedKernels([...replaced, ...kept], [later]), replaced, later);
});

test("the kernel that was asked for last is the only one in the list", (t) => {
  assert.deepEqual(nextList(t, ["gcc", cloud], { [cloud]: "1" }, { packages: [rt] }), ["gcc", rt]);
  assert.deepEqual(nextList(t, [cloud, rt], { [rt]: "1" }, { packages: [cloud] }), [cloud]);
});

test("a stored list with several kernels keeps the installed one", (t) => {
  assert.deepEqual(nextList(t, [cloud, rt], { [rt]: "1" }, { packages: ["htop"] }), ["htop", rt]);
  assert.deepEqual(nextList(t, [cloud, rt], { [cloud]: "1" }), [cloud]);
  assert.deepEqual(nextList(t, [cloud, rt], { [rt]: "1" }, { removedPackages: [rt] }), [cloud]);
  const versions = ["kernel-5.14.0-427.el9", "kernel-5.14.0-503.el9.x86_64"];
  assert.deepEqual(nextList(t, versions, { kernel: "5.14.0-503.el9" }), versions.slice(1));
  const virtual = ["linux-headers-generic", rt];
  assert.deepEqual(
    nextList(t, virtual, { [rt]: "1" }, {}, "Provides: a, linux-headers-generic (= 1)\n"),
    virtual,
  );
});

test("a stored list keeps the kernel that was added last, even if a later build has brought the other one back", (t) => {
  const store = temporaryDirectory(t);
  const add = (daysAgo, packages, kernel) =>
    addVersion(store, "work", daysAgo, "current", {
      additions: { from: "debian-13", packages },
      packages: { [kernel]: "1" },
    });
  add(3, [cloud], cloud);
  add(2, [cloud, rt], rt);
  add(1, ["htop", cloud, rt], cloud);
  const context = { store, siteDirectory: join(store, "none"), tag: "current" };
  const { additions } = resolveRecipe({ name: "work", packages: ["gcc"] }, context);
  assert.deepEqual(additions?.packages, ["gcc", "htop", rt]);
});

test("an added kernel replaces the definition's", async () => {
  const definition = { ...noChanges, from: "debian-13", packages: [cloud, "gcc", rt] };
  assert.deepEqual(await packagesToInstall(definition, { packages: [rt] }, undefined, undefined), [
    "gcc",
    rt,
  ]);
});

test("a build that extends a version neither upgrades its kernel nor brings back a removed one", async () => {
  const earlier = ["gcc=1", rt, "site-kernel"];
  const packages = [...earlier, "htop"];
  const extended = { additions: { packages: earlier }, packages: { gcc: "1", [rt]: "1" } };
  const definition = { ...noChanges, from: "debian-13", packages };
  assert.deepEqual(await packagesToInstall(definition, { packages }, extended, undefined), ["gcc=1", "htop"]);
});
