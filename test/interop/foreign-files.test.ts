/** Provision changes only what it has created. foreign-files.full.test.ts repeats the first test with the real Slurm. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { removeTree, removeTreeSync } from "../../common/remove-tree.ts";
import { removeWorkspace } from "../../server/nodes/image/workspace.ts";
import { hostArchitecture } from "../../server/state/model/image-architecture.ts";
import { writeFiles } from "../support/images/apt-repository.ts";
import { liveAmongForeignFiles, plantedSite } from "../support/head/foreign-files.ts";
import { emptyFiles, osRelease, storeImage } from "../support/images/image-trees.ts";
import { slurmStandIn } from "../support/slurm/slurm-stand-in.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

test("from init to a purge, every foreign file, link and mount stays unchanged", (t) =>
  liveAmongForeignFiles(t, (store) => {
    storeImage(store, {
      name: "debian-13",
      architecture: hostArchitecture,
      files: osRelease.debian,
      packages: ["slurmctld"],
    });
    const version = join(store, "debian-13/current");
    writeFiles(version, emptyFiles("vmlinuz", "initrd.img", "rootfs/usr/sbin/slurmd"));
    cpSync(slurmStandIn(join(temporaryDirectory(t), "image")), join(version, "rootfs"), {
      recursive: true,
      verbatimSymlinks: true,
    });
    for (const name of ["scontrol", "sinfo", "squeue"])
      cpSync("/bin/true", join(version, "rootfs/usr/bin", name));
  }));

for (const remove of [removeTree, removeTreeSync]) {
  test(`${remove.name} names the mounts in a tree behind a link, and removes the rest`, async (t) => {
    const site = plantedSite(t);
    writeFiles(site.at("real/tree"), emptyFiles("file", "other", "directory/other"));
    site.mounts("real/tree/file", "real/tree/a b/mount");
    symlinkSync("real", site.at("link"));
    await assert.rejects(
      async () => remove(site.at("link/tree")),
      /tree\/file \(a mount point.*a b\/mount \(a mount point\)$/,
    );
    await assert.rejects(async () => remove(site.at("link/tree/a b/mount")), /a mount point/);
    site.check("the removal");
    assert.deepEqual(readdirSync(site.at("real/tree")), ["a b", "file"]);
  });
}

test("a mount in an abandoned workspace of a linked store keeps its files", async (t) => {
  const site = plantedSite(t);
  mkdirSync(site.at("real/.building-1-1/dev"), { recursive: true });
  symlinkSync("real", site.at("store"));
  execFileSync("mount", ["--bind", site.at("project"), site.at("real/.building-1-1/dev")]);
  await removeWorkspace(site.at("store/.building-1-1"));
  site.check("the removal");
  assert.deepEqual(readdirSync(site.at("real")), []);
});

test("apt purge keeps and names what has been mounted or added since the package was removed", (t) => {
  const site = plantedSite(t);
  const inCheckout = (name: string): string => join(import.meta.dirname, "../..", name);
  writeFiles(site.root, {
    "etc/provision/provision.yaml": "imageStore: /my images\n",
    ...emptyFiles("etc/passwd", "etc/group", "var/lib/provision/provision.db"),
  });
  storeImage(site.at("my images"), { name: "work", architecture: hostArchitecture, files: osRelease.debian });
  execFileSync(inCheckout("scripts/provision"), ["uninstall", "--root", site.root, "--save-purge-list"]);
  const version = "my images/work/20260101-0000000a";
  site.mounts(`${version}/rootfs/mnt`, "var/lib/provision/provision.db");
  site.files(`${version}/notes`);
  const output = execFileSync(inCheckout("packaging/debian/postrm"), ["purge"], {
    env: { ...process.env, DPKG_ROOT: site.root },
    encoding: "utf8",
  });
  site.check("postrm");
  assert.match(output, /rootfs: it is or contains a mount point[^]*provision\.db: it has been replaced/);
  assert.ok(!existsSync(site.at(`${version}/manifest.json`)));
});
