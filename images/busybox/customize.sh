#!/bin/sh
# Turns unpacked packages, or an imported tree that has busybox and dropbear, into the node image. mmdebstrap runs it as --customize-hook with
# the root directory as $1; an import runs it inside the tree ($1 is /).
#
#   NODE_BINARY   Node 26 for the image's architecture
#   KERNEL_TREE   root of the image whose kernel, initrd, modules and firmware this one has
set -eu
umask 022

root=${1%/}
here=$(cd "$(dirname "$0")" && pwd)
: "${NODE_BINARY:?}" "${KERNEL_TREE:?}"

# Unpacked packages have no links from / into /usr, which base-files makes.
mkdir -p "$root/usr/bin" "$root/usr/sbin" "$root/usr/lib" "$root/usr/lib64"
for directory in bin sbin lib lib64; do
    [ -e "$root/$directory" ] || ln -s "usr/$directory" "$root/$directory"
done
for directory in boot dev etc/dropbear mnt proc run shared sys usr/local/bin var/log; do
    mkdir -p "$root/$directory"
done
mkdir -p -m 0700 "$root/root"
mkdir -p -m 1777 "$root/tmp" "$root/var/tmp"

# Applets as links, where the tree has no program of that name.
chroot "${root:-/}" /bin/busybox --install -s

# Modes are set here and not taken from the checkout, whose umask and owner may be anything.
(cd "$here/rootfs" && find . -type f) | while read -r file; do
    mkdir -p "$root/$(dirname "$file")"
    rm -f "$root/$file"
    cat "$here/rootfs/$file" >"$root/$file"
done
chmod 0755 "$root"/etc/init.d/* "$root"/usr/lib/provision/*
chmod 0600 "$root/etc/shadow"
rm -f "$root/usr/local/bin/node"
cp "$NODE_BINARY" "$root/usr/local/bin/node"
chmod 0755 "$root/usr/local/bin/node"

# The kernel, and of its modules those that a rack has a use for. modules.dep goes on naming the others; kmod's own index files are not read.
rm -rf "$root/usr/lib/modules"
cp "$KERNEL_TREE/boot/vmlinuz" "$KERNEL_TREE/boot/initrd.img" "$root/boot/"
rm -f "$root/boot/initrd-features"
[ ! -e "$KERNEL_TREE/boot/initrd-features" ] || cp "$KERNEL_TREE/boot/initrd-features" "$root/boot/"
cp -R "$KERNEL_TREE/usr/lib/modules" "$root/usr/lib/"
for modules in "$root"/usr/lib/modules/*; do
    rm -f "$modules"/*.bin
    for unused in sound net/bluetooth net/wireless net/mac80211 drivers/bluetooth drivers/gpu drivers/hid drivers/iio drivers/input drivers/media \
        drivers/net/wireless drivers/net/wwan drivers/platform drivers/staging drivers/usb drivers/video; do
        rm -rf "$modules/kernel/$unused"
    done
done

# Firmware for the NICs whose drivers are loaded after the initrd. CPU microcode is only read from the initrd.
if [ -d "$KERNEL_TREE/usr/lib/firmware" ]; then
    cp -R "$KERNEL_TREE/usr/lib/firmware" "$root/usr/lib/"
    rm -rf "$root/usr/lib/firmware/intel-ucode" "$root/usr/lib/firmware/amd-ucode"
fi

# Documents, and what only the package manager would read.
rm -rf "$root"/usr/share/* "$root"/usr/lib/systemd "$root"/usr/lib/initramfs-tools "$root"/usr/lib/tmpfiles.d "$root"/var/cache/* "$root"/var/lib/apt \
    "$root"/var/log/* "$root"/etc/hostname "$root"/etc/resolv.conf "$root"/etc/default "$root"/etc/init.d/dropbear
