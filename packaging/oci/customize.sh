#!/bin/bash
# Turns a freshly installed Debian tree into the lowest layer of the head's OCI image. mmdebstrap runs it with the root directory as $1.
set -euo pipefail
root=${1%/}

install -m 0755 "$(dirname "$0")/entry-point" "$root/usr/sbin/provision-entry-point"
chroot "$root" groupadd --system provision
mkdir -p "$root"/{etc,var/lib,srv}/provision
# NFS-Ganesha reads the mounts from this file, which systemd would create.
ln -sfn ../proc/self/mounts "$root/etc/mtab"
# The container engine supplies these, and the build machine's must not be published.
: >"$root/etc/resolv.conf"
: >"$root/etc/hostname"
rm -f "$root/etc/dpkg/dpkg.cfg.d/99mmdebstrap" "$root/etc/apt/apt.conf.d/99mmdebstrap" "$root/var/lib/dbus/machine-id" "$root/etc/machine-id"
