import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { imageStore } from "../lab/boot-lab.ts";

// Root file systems that Provision did not build. They stand in for distributions whose repositories the tests cannot rely on.

type Recipe = { suite: string; packages: string; exclude?: string[]; script?: string };

const unusedFiles = [
  "/usr/share/doc/*",
  "/usr/share/man/*",
  "/usr/share/locale/*",
  ...["sound", "net/wireless", "net/mac80211"].map((name) => `/lib/modules/*/kernel/${name}/*`),
  ...["gpu", "media", "iio", "staging", "net/wireless"].map(
    (name) => `/lib/modules/*/kernel/drivers/${name}/*`,
  ),
];

// tiny-initramfs only satisfies the kernel package; it never runs.
const base = "linux-image-amd64 tiny-initramfs systemd udev openssh-server";

const recipes = {
  /** Like a container image of Enterprise Linux 9: systemd 252, NetworkManager and chrony, and no networkd, dracut, libatomic or mdadm. */
  networkmanager: {
    suite: "bookworm",
    packages: `${base} systemd-sysv dbus network-manager chrony nfs-common iproute2 libstdc++6`,
    exclude: ["/lib/systemd/systemd-networkd*", "/lib/systemd/system/systemd-networkd*"],
    script: `
      systemctl mask systemd-logind.service getty.target console-getty.service dev-hugepages.mount
      mkdir -p /etc/selinux && echo SELINUX=enforcing >/etc/selinux/config
      touch /.dockerenv /run/nologin
      sed -i '/^Include/d' /etc/ssh/sshd_config
      mv /boot/vmlinuz-* "$(echo /lib/modules/*)/vmlinuz" && mv /boot/config-* "$(echo /lib/modules/*)/config"`,
  },
  /** Like a container image of Ubuntu 24.04: networkd beside ifupdown, SSH by socket, modules in zstd, and an account with UID 1000. */
  networkd: {
    suite: "bookworm",
    packages: `${base} systemd-sysv dbus ifupdown ifenslave systemd-timesyncd nfs-common libstdc++6 zstd`,
    script: `
      systemctl disable ssh.service && systemctl enable ssh.socket
      useradd --uid 1000 --create-home --groups sudo ubuntu
      find /lib/modules -name '*.ko' -exec zstd -q -1 --rm {} +`,
  },
  /** As little as an import accepts: systemd 247 on Linux 5.10, /usr not merged, and no NFS client or C++ library. */
  minimal: { suite: "bullseye", packages: base },
} satisfies Record<string, Recipe>;

/** Returns the directory of a tree. It is built once and kept beside the image store. */
export async function foreignTree(name: keyof typeof recipes): Promise<string> {
  const { suite, packages, exclude = [], script = "" }: Recipe = recipes[name];
  const args = [
    ..."--quiet --mode=root --format=directory --variant=essential --dpkgopt=force-unsafe-io".split(" "),
    ...[...unusedFiles, ...exclude].map((pattern) => `--dpkgopt=path-exclude=${pattern}`),
    `--include=${packages.replaceAll(" ", ",")}`,
    `--customize-hook=chroot "$1" sh -ec "$TREE_SCRIPT"`,
    suite,
  ];
  const cache = join(dirname(imageStore), "test-trees");
  const digest = createHash("sha256").update(JSON.stringify([args, script]));
  const tree = join(cache, `${name}-${digest.digest("hex").slice(0, 8)}`);
  if (existsSync(tree)) return tree;
  mkdirSync(cache, { recursive: true });
  const partial = `${tree}.${process.pid}`;
  const isolation = "--mount --pid --fork --kill-child --mount-proc".split(" ");
  await execa("unshare", [...isolation, "mmdebstrap", ...args, partial, "http://deb.debian.org/debian"], {
    env: { TREE_SCRIPT: script, INITRD: "No" },
  });
  for (const other of readdirSync(cache).filter((entry) => new RegExp(`^${name}-\\w+$`).test(entry)))
    rmSync(join(cache, other), { recursive: true });
  renameSync(partial, tree);
  return tree;
}
