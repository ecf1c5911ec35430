import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { zstdCompressSync } from "node:zlib";
import { newcArchive } from "../../../../server/base/lib/cpio.ts";
import {
  bootFiles,
  listReusablePrograms,
  reusableListPlace,
} from "../../../../server/nodes/image/boot-files.ts";
import { Tree } from "../../../../server/nodes/image/foreign-tree.ts";
import { commonInitrdPlace } from "../../../../server/nodes/image/initrd/initrd.ts";
import { packSquashfs } from "../../../../server/nodes/image/squashfs.ts";
import { commonImageFiles } from "../../../../server/paths.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const emptyTree = (t: TestContext): Tree => new Tree(temporaryDirectory(t));
/** Returns the start of an ELF header for x86-64, followed by `text`. */
const program = (text: string): Buffer => Buffer.from(`${"\u007fELF".padEnd(18, "\0")}>\0${text}`);

test("the root file starts with the files that a boot reads, in the order of the list", async (t) => {
  const tree = emptyTree(t);
  // Random bytes are stored as they are, so they can be found in the root file.
  const places = ["/usr/lib64/libc.so.6", "/usr/bin/bash", "/etc/ssh/sshd_config", "/etc/aliases"];
  const contents = places.map(() => randomBytes(128 * 1024));
  for (const [index, place] of places.entries()) tree.write(place, contents[index]);
  tree.link("/usr/bin/dash", "bash");
  tree.write("/usr/lib/tmpfiles.d/two words.conf", "");
  const first = bootFiles(tree);
  assert.deepEqual(first, ["usr/lib64/libc.so.6", "usr/bin/bash", "etc/ssh/sshd_config"]);

  // The head's working directory is the root of a system with the same relative paths.
  const before = process.cwd();
  process.chdir("/");
  t.after(() => process.chdir(before));
  const file = join(temporaryDirectory(t), "rootfs.squashfs");
  const options = { epochSeconds: 0, zstd: true, signal: t.signal, environment: process.env };
  await packSquashfs({ root: tree.root, file, first, ...options });
  const offsets = contents.map((content) => readFileSync(file).indexOf(content));
  assert.ok(
    offsets.every((offset, index) => offset > (offsets[index - 1] ?? 0)),
    offsets.join(),
  );
});

test("only the programs of a boot that are the same in the initrd are listed for copying", (t) => {
  const tree = emptyTree(t);
  const inInitrd = {
    "/usr/bin/bash": program("bash"),
    "/usr/bin/openssl": program("3.5.1"),
    "/usr/bin/mount": program("mount"),
    "/usr/bin/tpm2": program("not read by a boot"),
    "/etc/nsswitch.conf": Buffer.from("passwd: files\n"),
  };
  const entries = Object.entries(inInitrd).map(
    ([path, content]) => ({ kind: "file", path, mode: 0o755, content }) as const,
  );
  for (const { path, content, mode } of entries) tree.write(path, content, mode);
  tree.write("/usr/bin/openssl", program("3.5.2"), 0o755);
  tree.setMode("/usr/bin/mount", 0o4755);
  tree.write(commonInitrdPlace, zstdCompressSync(newcArchive(entries).subarray()));
  listReusablePrograms(tree);
  assert.equal(tree.text(reusableListPlace), "usr/bin/bash\n");

  tree.remove(commonInitrdPlace);
  listReusablePrograms(tree);
  assert.equal(tree.has(reusableListPlace), false, "an image with its own initrd keeps no list");
});

test("the initrd copies the listed programs only for a root on NFS, and with memory to spare", (t) => {
  const bashAfter = ({ memoryKib = 980_000, isNfs = true, overlaySize = false }): string => {
    const [initrd, root, machine] = [emptyTree(t), emptyTree(t), temporaryDirectory(t)];
    initrd.write("/usr/bin/bash", "initrd", 0o755);
    root.write("/usr/bin/bash", "root", 0o755);
    root.write(reusableListPlace, "usr/bin/bash\n");
    writeFileSync(join(machine, "meminfo"), `MemTotal:  ${memoryKib} kB\n`);
    if (isNfs) mkdirSync(join(machine, "provision-nfs"));
    const hook = join(commonImageFiles, "dracut/96provision/reuse-programs.sh");
    execFileSync("sh", ["-c", `getarg() { ${overlaySize}; }; . ${hook}`], {
      env: { ...process.env, INITRD: initrd.root, NEWROOT: root.root, PROC: machine, RUN: machine },
    });
    assert.equal(statSync(join(root.root, "usr/bin/bash")).mode & 0o7777, 0o755);
    return root.text("/usr/bin/bash");
  };
  assert.deepEqual(
    [{}, { memoryKib: 480_000 }, { isNfs: false }, { overlaySize: true }].map((each) => bashAfter(each)),
    ["initrd", "root", "root", "root"],
  );
});
