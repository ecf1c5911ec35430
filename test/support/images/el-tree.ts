import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { execa } from "execa";
import { relationsFor } from "../../../packaging/relations.ts";
import { findProgram } from "../../../server/base/os/processes.ts";
import { writeFiles } from "./apt-repository.ts";
import { type CondaPackage, unpackCondaPackage } from "../general/conda-forge.ts";

/** The C library of Enterprise Linux 9, glibc 2.34. */
export const el9Sysroot: CondaPackage = {
  path: "noarch/sysroot_linux-64-2.34-h087de78_3.conda",
  sha256: "08c50c314b331730eeb8f87c39a45e5426a5463e078392ab283e2552d753443e",
};

/** EL 9 has this version. Debian's bash needs a newer C library. */
const bash: CondaPackage = {
  path: "linux-64/bash-5.1.16-hd863ed2_0.tar.bz2",
  sha256: "6415903ad8774fc0f1bf5b156ae0b6f9988427a0f14bb35467c5938f05fe8707",
};

/** Perl links this library, and Debian's build of it needs a newer C library. */
const libcrypt: CondaPackage = {
  path: "linux-64/libxcrypt1-4.4.38-pl5321h8c9361a_0.conda",
  sha256: "dec4f05d6c1bbefec1f88a4f39b93523395544c8154db3aa87c5fae97abcd5b1",
};

/** GCC 8.5 is the compiler of EL 8. */
export const gccLibraries: readonly CondaPackage[] = [
  {
    path: "linux-64/libstdcxx-ng-8.5.0-hb70a093_19.tar.bz2",
    sha256: "14d6612d172c899bc808378ed06fadf2d0b159283348ca267cbca26e4b7f329c",
  },
  {
    path: "linux-64/libgcc-ng-8.5.0-h9698f3f_19.tar.bz2",
    sha256: "6f45713d91001c321676ee3c5ce6f9ef6fdd1220a2c3b9fc57a6edd8abe9e86b",
  },
];

/** The programs that the head and the tests use, by their package on EL. Debian 12's builds run on glibc 2.34. */
const programsOf = {
  coreutils: "cat chmod cp cut echo env ln ls mkdir mv nice readlink rm sleep sync timeout uname",
  findutils: "find",
  hostname: "hostname",
  iproute: "ip ss",
  "perl-interpreter": "perl",
  sed: "sed",
  "shadow-utils": "groupadd groupdel",
  tar: "tar",
  "util-linux": "flock kill losetup mount setpriv umount unshare",
};

/** The tree has no other packages than the rpm's dependencies, so that a missing dependency fails a test. */
const elPackages = relationsFor("el").required.flat();

/** Ganesha replaces the kernel's NFS server, and the tests use grep. */
const programs = [
  "ganesha.nfsd",
  "grep",
  ...elPackages.flatMap((name) => programsOf[name]?.split(" ") ?? []),
];
const inSbin = new Set("ganesha.nfsd groupadd groupdel ip losetup ss".split(" "));

const debianLibraries = "/usr/lib/x86_64-linux-gnu";

/**
 * Creates a stand-in for an Enterprise Linux 9 system: its C library, its layout with /usr/lib64, its os-release, and no apt or dpkg.
 * Needs a Debian 12 machine on x86-64 and, once, access to conda-forge.
 */
export async function createElTree(root: string): Promise<void> {
  const packages = `${root}.packages`;
  for (const each of [el9Sysroot, bash, libcrypt, ...gccLibraries]) await unpackCondaPackage(each, packages);
  const sysroot = join(packages, "x86_64-conda-linux-gnu/sysroot");
  const directories =
    "usr/bin usr/sbin usr/lib usr/share/doc usr/share/man/man1 usr/share/man/man7 etc/sysctl.d etc/exports.d";
  for (const name of `${directories} var/lib var/cache var/tmp srv root proc sys dev run tmp`.split(" "))
    mkdirSync(join(root, name), { recursive: true });
  renameSync(join(sysroot, "lib64"), join(root, "usr/lib64"));
  for (const name of ["bin", "sbin", "lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name));
  symlinkSync("../run", join(root, "var/run"));
  symlinkSync("../proc/self/mounts", join(root, "etc/mtab"));
  const install = async (file: string, directory: string): Promise<void> => {
    const { stdout } = await execa("ldd", [file], { reject: false });
    const libraries = [...stdout.matchAll(/=> (\/\S+)/g)].map(
      ([, library = ""]) => [library, "usr/lib64"] as const,
    );
    for (const [source, place] of [[file, directory] as const, ...libraries]) {
      const target = join(root, place, basename(source));
      if (!existsSync(target)) copyFileSync(source, target);
    }
  };
  for (const name of ["libstdc++.so.6", "libgcc_s.so.1", "libcrypt.so.1"])
    await install(join(packages, "lib", name), "usr/lib64");
  await install(join(debianLibraries, "libatomic.so.1"), "usr/lib64");
  for (const name of ["getent", "getconf"]) await install(join(sysroot, "usr/bin", name), "usr/bin");
  await install(join(packages, "bin/bash"), "usr/bin");
  symlinkSync("bash", join(root, "usr/bin/sh"));
  for (const name of programs)
    await install(findProgram(name, "/usr/bin") ?? name, inSbin.has(name) ? "usr/sbin" : "usr/bin");
  mkdirSync(join(root, "usr/lib64/ganesha"));
  await install(join(debianLibraries, "ganesha/libfsalvfs.so"), "usr/lib64/ganesha");
  // Debian's Ganesha and its ID mapper have their module directories compiled in.
  mkdirSync(join(root, debianLibraries, "libnfsidmap"), { recursive: true });
  await install(join(debianLibraries, "libnfsidmap/nsswitch.so"), join(debianLibraries, "libnfsidmap"));
  symlinkSync("../../lib64/ganesha", join(root, debianLibraries, "ganesha"));
  copyFileSync("/etc/netconfig", join(root, "etc/netconfig"));
  writeFiles(root, {
    "etc/os-release":
      'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.4"\nPRETTY_NAME="EL 9 stand-in"\n',
    "etc/passwd": "root:x:0:0::/root:/bin/bash\nnobody:x:65534:65534::/:/sbin/nologin\n",
    "etc/group": "root:x:0:\nnobody:x:65534:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
    "etc/idmapd.conf": "[General]\nDomain = localdomain\n",
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/login.defs": "UID_MIN 1000\nGID_MIN 1000\n",
    "etc/.pwd.lock": "",
  });
  rmSync(packages, { recursive: true });
}
