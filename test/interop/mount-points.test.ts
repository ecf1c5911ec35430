import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { protectMountPoints } from "../../agent/node/readiness/mount-points.ts";

const required = (target: string): string => `files:/export ${target} nfs nofail,x-provision.required 0 0`;

/** Mounts a root like a node's: a layer in RAM over an image that has these directories. */
function nodeRoot(t: TestContext, directories: string[], fstab: string[], filesystems = {}) {
  const parent = mkdtempSync(join(tmpdir(), "mount-points-"));
  const mount = (...words: string[]): void => void execFileSync("mount", words, { cwd: parent });
  mount("-t", "tmpfs", "tmpfs", parent);
  t.after(() => {
    execFileSync("umount", ["--recursive", parent]);
    rmdirSync(parent);
  });
  for (const name of ["image", "upper", "work", "root"]) mkdirSync(join(parent, name));
  // Like a real image, a ramfs has no flags.
  mount("-t", "ramfs", "ramfs", "image");
  for (const name of ["etc/provision", ...directories])
    mkdirSync(join(parent, "image", name), { recursive: true });
  mount("-t", "overlay", "-o", "lowerdir=image,upperdir=upper,workdir=work", "overlay", "root");
  const root = join(parent, "root");
  writeFileSync(join(root, "etc/fstab"), fstab.join("\n"));
  writeFileSync(join(root, "etc/provision/storage.json"), JSON.stringify({ filesystems }));
  return {
    root,
    protect: () => protectMountPoints(root, (line) => assert.fail(line)),
    mountOn: (target: string) => mount("-t", "tmpfs", "tmpfs", join(root, target)),
    write: (target: string) => mkdirSync(join(root, target, "database"), { recursive: true }),
  };
}

test("an empty mount point takes no writes, even from root, until its file system is mounted", (t) => {
  const fstab = [required("/home"), required("/new/my\\040data"), "head:/shared /shared nfs bg 0 0"];
  const { protect, write, mountOn } = nodeRoot(t, ["home", "shared"], fstab, { "/disk": {} });
  protect();
  for (const target of ["/home", "/new/my data", "/shared", "/disk"]) {
    assert.throws(() => write(target), { code: "EPERM" }, target);
    mountOn(target);
    write(target);
  }
});

test("a disk can be mounted inside the mount point of one that has failed", (t) => {
  const { protect, write, mountOn } = nodeRoot(t, [], [], { "/data": {}, "/data/fast/a": {} });
  protect();
  for (const target of ["/data", "/data/fast", "/data/fast/a"])
    assert.throws(() => write(target), { code: "EPERM" });
  mountOn("/data/fast/a");
  write("/data/fast/a");
});

test("optional mounts, directories with files, logs and temporary files stay writable", (t) => {
  const fstab = [required("/opt"), "files:/export /optional nfs x-provision.optional 0 0"];
  const filesystems = { "/tmp": {}, "/var/log/journal": {}, swap0: {} };
  const { root, protect, write } = nodeRoot(
    t,
    ["opt/tool", "optional", "tmp", "var/log/journal"],
    fstab,
    filesystems,
  );
  protect();
  for (const target of ["/opt", "/optional", "/tmp", "/var/log/journal"]) write(target);
  assert.deepEqual(readdirSync(root).toSorted(), ["etc", "opt", "optional", "tmp", "var"]);
});

test("a second run leaves a mounted file system writable", (t) => {
  const { protect, write, mountOn } = nodeRoot(t, [], [], { "/data": {}, "/failed": {} });
  protect();
  mountOn("/data");
  protect();
  write("/data");
  assert.throws(() => write("/failed"), { code: "EPERM" });
});
