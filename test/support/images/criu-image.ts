import { existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { execa } from "execa";
import { command, imageStore } from "../lab/boot-lab.ts";

/** Returns the name of an image with Debian 13's CRIU, and builds it if necessary. PROVISION_TEST_CRIU_IMAGE names an existing one. */
export async function criuImage(): Promise<string> {
  const existing = process.env["PROVISION_TEST_CRIU_IMAGE"];
  if (existing !== undefined) return existing;
  await execa(command, ["build-image", "with-criu", "--package", "criu", "--image-store", imageStore]);
  return "with-criu";
}

/** Returns a shell command that runs Debian 13's CRIU on this machine. Debian 12's is too old for kernels from 6.13 on. */
export async function criuCommand(): Promise<string> {
  const root = await unpackedCriu();
  const [triplet, loader] =
    process.arch === "x64" ? ["x86_64", "ld-linux-x86-64.so.2"] : ["aarch64", "ld-linux-aarch64.so.1"];
  const libraries = `${root}/usr/lib/${triplet}-linux-gnu`;
  return `${libraries}/${loader} --library-path ${libraries} ${root}/usr/sbin/criu`;
}

/** Returns a directory with CRIU and its libraries. Unpacking them takes seconds, while an image takes minutes to build. */
async function unpackedCriu(): Promise<string> {
  const root = "/var/cache/provision-test/criu";
  if (existsSync(root)) return root;
  mkdirSync(dirname(root), { recursive: true });
  const script = `[ ! -e "$0" ] || exit 0
    partial=$(mktemp -d "$0.XXXXXX")
    mmdebstrap --quiet --variant=extract --include=criu trixie "$partial" http://deb.debian.org/debian
    chmod 755 "$partial"
    mv "$partial" "$0"`;
  // Test files run in parallel, so the lock lets only one of them unpack.
  await execa("flock", [`${root}.lock`, "unshare", "--mount", "sh", "-ec", script, root]);
  return root;
}
