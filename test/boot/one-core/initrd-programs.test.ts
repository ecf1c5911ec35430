import assert from "node:assert/strict";
import { globSync, lstatSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { reusableListPlace } from "../../../server/nodes/image/boot-files.ts";
import { debianImage } from "../../support/images/image-programs.ts";

// Checks the common initrd of debian-13 after trim.sh, without booting it.

const image = join(debianImage, "rootfs");
const initrd = mkdtempSync(join(tmpdir(), "provision-initrd-"));
/** Errors go to the same pipe as the output, because two pipes would not keep the order of their lines. */
const inInitrd = async (script: string, ...words: string[]): Promise<string> =>
  (await execa("chroot", [initrd, "/bin/sh", "-c", `exec 2>&1; ${script}`, "sh", ...words])).stdout;

before(async () => {
  const archive = join(image, "boot/initrd-common.img");
  await execa("sh", ["-c", 'zstd -dc "$0" | cpio -id --quiet', archive], { cwd: initrd });
  writeFileSync(join(initrd, "dev/null"), "");
});
after(() => rmSync(initrd, { recursive: true }));

test("every program of the initrd finds its libraries and their symbols, also with the stubs", async () => {
  const programs = globSync("usr/{bin,sbin,lib/udev,lib/systemd,lib/systemd/*generators}/*", { cwd: initrd })
    .filter((name) => lstatSync(join(initrd, name)).isFile())
    .filter((name) => readFileSync(join(initrd, name)).toString("latin1", 1, 4) === "ELF");
  assert.ok(programs.length > 50, programs.join());
  const trace = "LD_LIBRARY_PATH=/usr/lib/provision/tpm LD_TRACE_LOADED_OBJECTS=1 LD_BIND_NOW=1 LD_WARN=1";
  const output = await inInitrd(`for each; do ${trace} "/$each"; done`, ...programs);
  assert.doesNotMatch(output, /not found|undefined symbol|no version information/);
  assert.match(output, /libgssapi_krb5/);
  assert.doesNotMatch(output, /libkrb5/);
});

test("dracut's functions find the same kernel arguments as before, and start no program for an absent one", async () => {
  writeFileSync(join(initrd, "etc/cmdline"), 'root=a:b ro rd.x=0 rd.y rd.old=7 n=1 n=2 text="p q=1"\n');
  const lookups =
    `getarg root=; getarg ro; getarg rw; getarg q=; getarg text; getarg n=1; getarg n=2; getargs n=; getargs m=
    getarg rd.new -d rd.old; getarg rd.new -y rd.y; getarg rd.new -n rd.y
    getargbool 1 rd.x; getargbool 0 rd.y; getargbool 0 rd.z; getargbool 1 rd.z`.split(/[;\n]/);
  const results = (library: string): Promise<string> =>
    inInitrd(`DRACUT_SYSTEMD=1; . ${library}; for each; do $each; echo "$each: $?"; done`, ...lookups);
  const original = readFileSync(join(image, "usr/lib/dracut/modules.d/99base/dracut-lib.sh"));
  writeFileSync(join(initrd, "tmp/original.sh"), original);
  assert.equal(await results("/lib/dracut-lib.sh"), await results("/tmp/original.sh"));
  const absent = "PATH=/none; getarg rd.z; getargs rd.z; getargbool 1 rd.z";
  assert.equal(await inInitrd(`. /lib/dracut-lib.sh; ${absent}`), "");
});

test("the image lists the large libraries that a node can take from the initrd", () => {
  const listed = readFileSync(join(image, reusableListPlace), "utf8");
  for (const name of ["libc.so.6", "libcrypto.so", "libsystemd-shared"])
    assert.ok(listed.includes(name), name);
});
