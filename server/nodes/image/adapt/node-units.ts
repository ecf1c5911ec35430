import type { Tree } from "../foreign-tree.ts";
import { disableUnit, enableUnit, isEnabled, maskUnit, unitFile, unmaskUnit } from "./units.ts";

// Decides which systemd units run on a node. The names are those of Debian, Ubuntu and Enterprise Linux together.

const names = (text: string): string[] => text.trim().split(/\s+/);

const enabled = names(`
  provision-agent.service provision-progress.service provision-restore-libbpf.service provision-storage.service
  systemd-networkd.service systemd-networkd.socket systemd-networkd-wait-online.service systemd-network-generator.service
  ssh.service sshd.service`);

/** Container images mask these, because a container has no devices or consoles. */
const unmasked = names(`
  systemd-udevd.service systemd-udevd-control.socket systemd-udevd-kernel.socket systemd-udev-trigger.service
  systemd-logind.service systemd-user-sessions.service systemd-modules-load.service systemd-tmpfiles-setup.service
  systemd-tmpfiles-setup-dev.service getty.target getty@.service console-getty.service dev-hugepages.mount`);

/**
 * These serve or maintain what a diskless node does not have. The setting `services` can turn them on. rpcbind must not be masked,
 * because mount.nfs starts it for NFSv3.
 */
const disabled = names(`
  nfs-server.service nfs-blkmap.service nfs-client.target rpcbind.service rpcbind.socket ssh.socket sshd.socket
  e2scrub_reap.service e2scrub_all.timer fstrim.timer systemd-pstore.service kdump.service kdump-tools.service
  dpkg-db-backup.timer apt-daily.timer apt-daily-upgrade.timer unattended-upgrades.service dnf-makecache.timer
  selinux-autorelabel-mark.service unbound-anchor.timer smartmontools.service smartd.service`);

/** These cost boot time or fail on a read-only image, and other units would start them even if they were disabled. */
const masked = names(`
  sshd-keygen.service sshd-keygen@.service nfs-blkmap.service rpc-statd-notify.service
  systemd-firstboot.service ldconfig.service systemd-hwdb-update.service
  systemd-journal-catalog-update.service systemd-update-done.service systemd-machine-id-commit.service
  systemd-remount-fs.service systemd-networkd-persistent-storage.service systemd-random-seed.service
  systemd-udev-load-credentials.service systemd-boot-update.service dracut-shutdown.service
  modprobe@configfs.service modprobe@drm.service modprobe@fuse.service sys-kernel-config.mount sys-fs-fuse-connections.mount
  systemd-pcrmachine.service systemd-tpm2-setup-early.service systemd-tpm2-setup.service systemd-hibernate-clear.service
  mdadm-shutdown.service mdadm-waitidle.service mdmonitor.service mdmonitor-oneshot.timer mdcheck_start.timer mdcheck_continue.timer`);

/** Each generator is a program that every boot would load over the network. */
const maskedGenerators = [
  ...names("cryptsetup gpt-auto hibernate-resume integritysetup ssh system-update tpm2 veritysetup").map(
    (name) => `systemd-${name}-generator`,
  ),
  "nfs-server-generator",
];

/** Sets up the units of a tree for a node. Returns a sentence for each change that an administrator would not expect. */
export function selectUnits(tree: Tree): string[] {
  const notes: string[] = [];
  for (const unit of unmasked) unmaskUnit(tree, unit);
  for (const unit of enabled) enableUnit(tree, unit);
  if (unitFile(tree, "systemd-networkd.service") === undefined) enableUnit(tree, "NetworkManager.service");
  for (const unit of disabled) disableUnit(tree, unit);
  for (const unit of masked) maskUnit(tree, unit);
  for (const name of maskedGenerators) tree.link(`/etc/systemd/system-generators/${name}`, "/dev/null");
  const target = unitFile(tree, "multi-user.target");
  if (target !== undefined) tree.link("/etc/systemd/system/default.target", target);

  if (isEnabled(tree, "firewalld.service")) {
    disableUnit(tree, "firewalld.service");
    notes.push("firewalld is disabled, because its default rules block jobs and load reports between nodes");
  }
  if (tree.has("/etc/cloud/cloud.cfg")) {
    tree.write("/etc/cloud/cloud-init.disabled", "");
    notes.push("cloud-init is disabled, because the head configures the node");
  }
  return notes;
}
