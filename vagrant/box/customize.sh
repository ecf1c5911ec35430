#!/bin/bash
# Turns a freshly installed Debian tree into the root file system of a virtual machine with virtio devices.
# mmdebstrap runs it with the root directory as $1.
set -euo pipefail
umask 022
root=${1%/}

# write PATH: creates a file in the tree from standard input.
write() { install -D -m 0644 /dev/stdin "$root$1"; }

write /etc/fstab <<<'/dev/vda1 / ext4 defaults,noatime 0 0'
write /etc/hostname <<<'debian'
write /etc/hosts <<<$'127.0.0.1 localhost\n::1 localhost\n127.0.1.1 debian'
write /etc/default/locale <<<'LANG=C.UTF-8'

# libvirt finds a machine's address by the MAC in its lease.
write /etc/systemd/network/80-eth0.network <<'UNIT'
[Match]
Name=eth0

[Network]
DHCP=ipv4

[DHCPv4]
ClientIdentifier=mac
UseHostname=no
UNIT
write /etc/systemd/resolved.conf.d/no-multicast.conf <<<$'[Resolve]\nLLMNR=no\nMulticastDNS=no'
ln -sfn ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"

# Each machine generates its own host key at its first boot. RSA keys would take long under emulation.
rm -f "$root"/etc/ssh/ssh_host_*
write /etc/ssh/sshd_config.d/host-key.conf <<<'HostKey /etc/ssh/ssh_host_ed25519_key'
write /etc/systemd/system/ssh.service.d/host-key.conf <<'UNIT'
[Service]
ExecStartPre=
ExecStartPre=/bin/sh -c 'test -s /etc/ssh/ssh_host_ed25519_key || ssh-keygen -q -t ed25519 -N "" -f /etc/ssh/ssh_host_ed25519_key'
UNIT

systemctl --root="$root" --quiet enable systemd-networkd.service ssh.service
systemctl --root="$root" --quiet mask sshd-keygen.service systemd-firstboot.service \
    apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service fstrim.timer

write /etc/initramfs-tools/conf.d/virtio <<<$'MODULES=list\nRESUME=none'
write /etc/initramfs-tools/modules <<<$'virtio_pci\nvirtio_blk\next4'
kernel=$(basename "$(echo "$root"/usr/lib/modules/*)")
chroot "$root" update-initramfs -c -k "$kernel"
ln -sfn "boot/vmlinuz-$kernel" "$root/vmlinuz"
ln -sfn "boot/initrd.img-$kernel" "$root/initrd.img"

# Packages that are installed later get Debian's default settings and all their files.
rm -f "$root/etc/dpkg/dpkg.cfg.d/99mmdebstrap" "$root/etc/apt/apt.conf.d/99mmdebstrap" "$root/var/lib/dbus/machine-id"
# An empty file, unlike a missing one, does not make systemd enable every service at the first boot.
: >"$root/etc/machine-id"
touch "$root/etc/.updated" "$root/var/.updated"
