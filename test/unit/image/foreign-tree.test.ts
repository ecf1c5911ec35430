import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, it, type TestContext } from "node:test";
import { inspectTree, resolveInside } from "../../../server/image/foreign-tree.ts";
import { toErrorDetail } from "../../../server/lib/errors.ts";
import { temporaryDirectory } from "../../support/temporary.ts";

function put(root: string, place: string, content = ""): void {
  mkdirSync(path.dirname(path.join(root, place)), { recursive: true });
  writeFileSync(path.join(root, place), content);
}

/** As much of a system as is looked at, with its /lib and /bin where merged systems have them. */
function wholeTree(t: TestContext): string {
  const root = temporaryDirectory(t);
  for (const file of [
    "usr/lib/modules/6.17.1/vmlinuz",
    "usr/lib/systemd/systemd",
    "usr/bin/dracut",
    "usr/sbin/mount.nfs",
    "usr/lib/dracut/modules.d/01systemd-networkd/module-setup.sh",
    "usr/lib/dracut/modules.d/95nfs/module-setup.sh",
    "usr/lib64/libc.so.6",
    "usr/lib64/libstdc++.so.6",
    "usr/lib64/libatomic.so.1",
  ])
    put(root, file);
  copyFileSync(process.execPath, path.join(root, "usr/bin/bash"));
  put(root, "usr/lib/os-release", 'NAME="Fedora Linux"\nPRETTY_NAME="Fedora Linux 43 (Server)"\n');
  mkdirSync(path.join(root, "etc"));
  symlinkSync("../usr/lib/os-release", path.join(root, "etc/os-release"));
  return root;
}

const ours = {
  dracut: { modules: ["systemd-networkd", "nfs", "provision"], drivers: [] },
  init: "/usr/lib/systemd/systemd",
};

describe("a tree that somebody else has made", () => {
  it("is taken when it is a whole system, of whatever family", (t) => {
    const tree = inspectTree(wholeTree(t), ours);
    assert.deepEqual(tree.lacks, []);
    assert.equal(tree.system, "Fedora Linux 43 (Server)");
    assert.equal(tree.architecture, process.arch === "arm64" ? "arm64" : "amd64");
  });

  it("is told all that it lacks at once", (t) => {
    const root = wholeTree(t);
    for (const gone of ["usr/lib/modules", "usr/bin/dracut", "usr/sbin/mount.nfs", "usr/lib64/libc.so.6"])
      rmSync(path.join(root, gone), { recursive: true });
    const said = inspectTree(root, ours)
      .lacks.map(({ message }) => message)
      .join("\n");
    for (const what of [/no kernel/, /dracut is not installed/, /no NFS client/, /musl/])
      assert.match(said, what);
    rmSync(path.join(root, "usr/lib/dracut/modules.d/95nfs"), { recursive: true });
    put(root, "usr/lib/modules/1/x");
    put(root, "usr/lib/modules/2/x");
    const places = inspectTree(root, ours)
      .lacks.map(toErrorDetail)
      .map(({ place, message }) => `${place} ${message}`);
    assert.ok(places.some((text) => text.startsWith("/usr/lib/dracut/modules.d/*nfs ")));
    assert.ok(places.some((text) => /one kernel, found 2/.test(text)));
    assert.equal(inspectTree(temporaryDirectory(t), ours).system, "unknown");
  });

  it("leads nowhere out of itself", (t) => {
    const root = wholeTree(t);
    symlinkSync("/etc", path.join(root, "absolute"));
    symlinkSync("../../../../../../etc", path.join(root, "upward"));
    symlinkSync("loop", path.join(root, "loop"));
    symlinkSync("/usr/lib", path.join(root, "lib"));
    assert.equal(resolveInside(root, "/absolute/os-release"), path.join(root, "usr/lib/os-release"));
    assert.equal(resolveInside(root, "/upward"), path.join(root, "etc"));
    assert.equal(resolveInside(root, "/absolute/passwd"), undefined, "this machine has one");
    assert.equal(resolveInside(root, "/loop/x"), undefined);
    assert.equal(resolveInside(root, "/../../etc/passwd"), undefined);
    assert.equal(resolveInside(root, "/lib/os-release"), path.join(root, "usr/lib/os-release"));
    rmSync(path.join(root, "usr/lib/modules"), { recursive: true });
    symlinkSync("/proc/self", path.join(root, "usr/lib/modules"));
    assert.match(inspectTree(root, ours).lacks[0]?.message ?? "", /no kernel/);
  });
});
