import assert from "node:assert/strict";
import { existsSync, globSync, mkdirSync, mkdtempSync, renameSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";

const cache = process.env["PROVISION_TEST_PROGRAMS"] ?? "/var/cache/provision-test/boot-once";

/** Unpacks a Debian package once, and returns its tree. Installing memtest86+ would change the machine's boot menu. */
async function unpacked(name: string): Promise<string> {
  const tree = join(cache, name);
  if (existsSync(tree)) return tree;
  mkdirSync(cache, { recursive: true });
  const draft = mkdtempSync(`${tree}.`);
  await execa("apt-get", ["download", name], { cwd: draft });
  await execa("sh", ["-ec", "dpkg-deb -x ./*.deb .; rm ./*.deb"], { cwd: draft });
  // Another test file may have been faster.
  if (!existsSync(tree)) renameSync(draft, tree);
  return tree;
}

/** Returns Debian's memtest86+, which is both an x86 kernel and an EFI program, and is not signed. */
export async function memtest(): Promise<string> {
  return join(await unpacked("memtest86+"), "boot/memtest86+x64.efi");
}

/** Returns the network installer of this machine's Debian release. */
export async function debianInstaller(): Promise<{ kernel: string; initrd: string }> {
  const { stdout: release } = await execa("sh", ["-c", '. /etc/os-release; echo "$VERSION_ID"']);
  const tree = await unpacked(`debian-installer-${release}-netboot-amd64`);
  const [kernel] = globSync(`${tree}/usr/lib/debian-installer/images/*/amd64/text/*/amd64/linux`);
  assert.ok(kernel, `${tree} has no kernel`);
  return { kernel, initrd: join(kernel, "../initrd.gz") };
}
