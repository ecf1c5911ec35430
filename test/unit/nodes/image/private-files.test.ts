import assert from "node:assert/strict";
import { chmodSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { closeStoredArchives } from "../../../../server/nodes/image/archive-modes.ts";
import { writeDeriveInputs } from "../../../../server/nodes/image/edit/derive-inputs.ts";
import { noChanges } from "../../../../server/nodes/image/edit/derived-definition.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { writeSiteFiles } from "../../../support/inventory/site-checkout.ts";

const modeOf = (...parts: string[]) => statSync(join(...parts)).mode & 0o777;

test("a definition's private files stay private, but a strict umask hides nothing", (t) => {
  const modesInBuild = (ordinary: number) => {
    const directory = temporaryDirectory(t);
    const files = {
      "rootfs/motd": "a",
      "rootfs/ldap.conf": "bindpw a",
      "rootfs/license": "b",
      "rootfs/tool": "c",
    };
    writeSiteFiles(directory, { "image.yaml": "from: base", ...files }, ordinary);
    chmodSync(join(directory, "rootfs/license"), 0o600);
    chmodSync(join(directory, "rootfs/tool"), 0o700);
    const shared = join(temporaryDirectory(t), "shared");
    writeDeriveInputs(shared, "work", { ...noChanges, from: "base", directory, files: "rootfs" }, "apt");
    return Object.keys(files).map((name) => modeOf(shared, "definition", name));
  };
  assert.deepEqual(modesInBuild(0o644), [0o644, 0o600, 0o600, 0o700]);
  assert.deepEqual(modesInBuild(0o600), [0o644, 0o600, 0o644, 0o755]);
});

test("a definition's files are compared with the most readable one, and a pull does not hide a public file", (t) => {
  const directory = writeSiteFiles(temporaryDirectory(t), { "rootfs/motd": "a" });
  writeSiteFiles(directory, { "image.yaml": "from: base", "rootfs/license": "b" }, 0o600);
  const pulled = { "rootfs/issue": "c", "rootfs/new": "d", "rootfs/db": "password=e" };
  writeSiteFiles(directory, pulled, 0o640);
  writeSiteFiles(directory, { "rootfs/nsswitch.conf": "passwd: files sss" }, 0o640);
  const installed = { issue: "", db: "", license: "", "nsswitch.conf": "passwd: files" };
  const current = writeSiteFiles(temporaryDirectory(t), installed);
  const definition = { ...noChanges, from: "base", directory, files: "rootfs" };
  const kept = writeDeriveInputs(join(temporaryDirectory(t), "shared"), "work", definition, "apt", current);
  assert.deepEqual(kept.toSorted(), ["image.yaml", "rootfs/db", "rootfs/license", "rootfs/new"]);
});

test("the stored archives and build logs are closed, and what lists an image stays readable", (t) => {
  const store = temporaryDirectory(t);
  writeImageVersions(store, ["20260101-aaaaaaaa"]);
  const version = join(store, "debian-13/20260101-aaaaaaaa");
  writeFileSync(join(version, "rootfs.squashfs"), "x");
  writeFileSync(join(version, "../build.log"), "x");
  const names = ["rootfs.squashfs", "initrd.img", "../build.log", "manifest.json"];
  for (const name of names) chmodSync(join(version, name), 0o644);
  closeStoredArchives(store, silentLog);
  assert.deepEqual(
    names.map((name) => modeOf(version, name)),
    [0o600, 0o600, 0o600, 0o644],
  );
});
