import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, mkdirSync, readFileSync, realpathSync, renameSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { execa } from "execa";
import express from "express";
import { ImageLibrary } from "../../../server/nodes/image/library.ts";
import { createImageCatalog } from "../../../server/nodes/image/versions.ts";
import { buildPackage, type TestPackage, writeFiles } from "./apt-repository.ts";
import { command, expectSuccess, imageStore } from "../lab/boot-lab.ts";

// The image `small` has the real apt, dpkg and account tools of debian-13, and stand-ins for its kernel and Node.js. A build takes seconds.

const programs = [
  ...`sh dash bash apt-get apt-cache apt-mark dpkg dpkg-deb dpkg-query dpkg-split tar diff kmod systemd-sysusers getent find xargs grep sed
    basename cat chmod chown cp cut dirname env head id install ln ls md5sum mkdir mktemp mv readlink rm sort stat tail touch tr true`
    .split(/\s+/)
    .map((name) => `usr/bin/${name}`),
  ..."depmod modprobe start-stop-daemon useradd usermod userdel groupadd"
    .split(" ")
    .map((name) => `usr/sbin/${name}`),
  ..."http store copy file".split(" ").map((name) => `usr/lib/apt/methods/${name}`),
];

const otherFiles = `bin sbin lib lib64 usr/lib64 usr/sbin/ldconfig usr/lib/os-release usr/lib/provision/build-initrd usr/share/dpkg boot/initrd-features
  etc/apt etc/dpkg etc/passwd etc/group etc/shadow etc/gshadow etc/login.defs etc/nsswitch.conf etc/hosts etc/os-release etc/ld.so.conf etc/ld.so.conf.d`;

/** Prints the libraries of the programs in its arguments, and the targets of their links. */
const listLibraries = String.raw`for library in /lib64/ld-* $(for program; do ldd "/$program"; done | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u); do
  echo "$(realpath "$(dirname "$library")")/$(basename "$library")"; realpath "$library"
done | sort -u | cut -c 2-`;

/** Returns a package whose installation creates the account `name`, and a directory and a program that belong to it. */
export function service(name: string, version = "1"): TestPackage {
  const postinst = `#!/bin/sh -e
getent passwd ${name} >/dev/null || useradd --system --user-group ${name}
install -d -o ${name} -g ${name} /var/lib/${name} /run/${name}
chown root:${name} /usr/bin/${name}; chmod 2755 /usr/bin/${name}
`;
  return { name, version, files: { [`usr/bin/${name}`]: version, "DEBIAN/postinst": postinst } };
}

export type SmallImage = Awaited<ReturnType<typeof openSmallImage>>;

/** Creates the tree of `small` with the kernel 6.1.1, its repository on loopback, and an empty store. */
export async function openSmallImage(directory: string) {
  const real = realpathSync(join(imageStore, "debian-13/current/rootfs"));
  const [tree, store, repository] = ["tree", "store", "repository"].map((name) => join(directory, name));
  for (const each of [tree, store, repository]) mkdirSync(each, { recursive: true });
  const server = express()
    .use(express.static(repository, { etag: false, lastModified: false }))
    .listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const { stdout: found } = await execa("find", [join(real, "usr/lib/modules"), "-name", "crc8.ko*"]);
  const driver = readFileSync(found);

  const publish = async (content: TestPackage): Promise<string> => {
    const control = await buildPackage(repository, content);
    const name = `${content.name}_${content.version}.deb`;
    renameSync(join(repository, `${content.name}.deb`), join(repository, name));
    const bytes = readFileSync(join(repository, name));
    const entry = `${control}Filename: ./${name}\nSize: ${bytes.length}\nSHA256: ${hash("sha256", bytes)}\n\n`;
    appendFileSync(join(repository, "Packages"), entry);
    return join(repository, name);
  };
  const publishKernel = async (version: string, packageVersion = version): Promise<string[]> => {
    const modules = `usr/lib/modules/${version}`;
    const builtIn = "nfs nfsv4 overlay squashfs loop dm-verity".split(" ");
    const files = {
      [`boot/vmlinuz-${version}`]: readFileSync(join(real, "boot/vmlinuz")).subarray(0, 4096),
      [`${modules}/kernel/drivers/net/ethernet/crc8.ko.xz`]: driver,
      [`${modules}/modules.order`]: "kernel/drivers/net/ethernet/crc8.ko\n",
      [`${modules}/modules.builtin`]: builtIn.map((name) => `kernel/${name}.ko\n`).join(""),
      [`${modules}/modules.builtin.modinfo`]: "",
      "DEBIAN/postinst": `#!/bin/sh\ndepmod ${version}\n`,
    };
    const name = `linux-image-${version}`;
    return [
      await publish({ name, version: packageVersion, files }),
      await publish({ name: "linux-image-amd64", version, depends: name, files: {} }),
    ];
  };
  const installInTree = (files: string[]) =>
    execa("dpkg", ["--root", tree, "--log=/dev/null", "--install", ...files]);

  const { stdout: libraries } = await execa("chroot", [real, "sh", "-c", listLibraries, "sh", ...programs]);
  await execa("sh", ["-c", 'tar -C "$0" -cT - | tar -C "$1" -xp', real, tree], {
    input: [...programs, ...otherFiles.split(/\s+/), libraries].join("\n"),
  });
  const initrd = "echo etc/issue | cpio -o -H newc --quiet | zstd -q";
  writeFiles(tree, {
    "usr/lib/systemd/systemd": "",
    "usr/bin/udevadm": "",
    "var/lib/dpkg/status": "",
    "opt/notes": "first\n",
    "boot/initrd-common.img": (await execa("chroot", [real, "sh", "-c", initrd], { encoding: "buffer" }))
      .stdout,
    "etc/apt/sources.list": `deb [trusted=yes] http://127.0.0.1:${port} ./\n`,
  });
  await installInTree(await publishKernel("6.1.1"));
  // Compression would take most of the time.
  const { stdout: mksquashfs } = await execa("which", ["mksquashfs"]);
  writeFiles(directory, {
    "bin/mksquashfs": `#!/bin/sh\na=$1 b=$2; shift 2; exec ${mksquashfs} "$a" "$b" -noD -noF "$@"\n`,
  });

  const env = { PATH: `${directory}/bin:${process.env.PATH}` };
  /** Returns the command line that creates a version. */
  const commandLine = (words: string) => [
    command,
    ...words.split(" "),
    "--image-store",
    store,
    "--node-binary",
    join(real, "usr/bin/true"),
  ];
  const run = (words: string, input = "", prefix: string[] = []) => {
    const [file, ...args] = [...prefix, ...commandLine(words)];
    return execa(file, args, { input, env, extendEnv: false, reject: false });
  };
  const catalog = createImageCatalog(store);
  const nobody = { site: false, groups: [], nodes: [], running: [] };
  const find = (reference: string) => catalog.find(reference) ?? assert.fail(`${reference} is missing`);
  const unsquashfs = async (reference: string, options: string[], place: string) =>
    (await execa("unsquashfs", [...options, find(reference).squashfs, place], { reject: false })).stdout;
  return {
    tree,
    store,
    port,
    driver,
    catalog,
    find,
    publish,
    publishKernel,
    installInTree,
    run,
    must: async (words: string, input = "") => expectSuccess(await run(words, input), [words]),
    library: new ImageLibrary({
      store,
      catalog,
      clock: { nowMs: Date.now },
      uses: () => ({ ofVersion: () => nobody, ofReference: () => nobody }),
    }),
    /** Writes a definition, and returns the command that builds it. */
    define: (name: string, files: Record<string, string | Uint8Array>): string => {
      writeFiles(join(directory, "definitions", name), { "image.yaml": "from: small\n", ...files });
      return `build-image ${name} --definition ${join(directory, "definitions", name)}`;
    },
    /** These two read the root file, which is what a node sees. */
    read: (reference: string, place: string) => unsquashfs(reference, ["-cat"], place),
    list: (reference: string, place: string) => unsquashfs(reference, ["-lln", "-d", ""], place),
    close: () => server.close(),
  };
}
