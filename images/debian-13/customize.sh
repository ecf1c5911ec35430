#!/bin/bash
# Turns a freshly installed Debian tree, or an imported tree, into the node image. mmdebstrap runs it as --customize-hook with the root
# directory as $1; an import runs it inside the tree ($1 is /) with IMPORTED=1: what a foreign tree has not is then passed over.
#
#   IMPORTED           1: the tree is not of these packages
#   NODE_BINARY        Node 26 for the image's architecture
#   DRACUT_MODULES     space-separated, from image.yaml
#   DRACUT_DRIVERS     space-separated, from image.yaml
#   SOURCE_DATE_EPOCH  the image's time
set -euo pipefail
umask 022

root=${1%/}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${NODE_BINARY:?}" "${DRACUT_MODULES:?}" "${DRACUT_DRIVERS:?}" "${SOURCE_DATE_EPOCH:?}"

# Modes are set here and not taken from the checkout, whose umask and owner may be anything.
copy_tree() { # from to
    local from=$1 to=$2 path mode
    while IFS= read -r -d '' path; do
        if [[ -d $from/$path ]]; then
            [[ -d $to/$path ]] || install -d -m 0755 -o 0 -g 0 "$to/$path"
        elif [[ -L $from/$path ]]; then
            ln -sfn "$(readlink "$from/$path")" "$to/$path"
        else
            mode=0644
            [[ -x $from/$path ]] && mode=0755
            install -m "$mode" -o 0 -g 0 "$from/$path" "$to/$path"
        fi
    done < <(cd "$from" && find . -mindepth 1 -printf '%P\0' | sort -z)
}

copy_tree "$here/rootfs" "$root"
install -d -m 0755 "$root/usr/lib/dracut/modules.d/96provision" "$root/shared" "$root/usr/lib/provision" "$root/etc/provision"
copy_tree "$here/dracut/96provision" "$root/usr/lib/dracut/modules.d/96provision"

install -m 0755 -o 0 -g 0 "$here/dracut/96provision/provision-report.sh" "$root/usr/lib/provision/report"

# The runtime, as it is: stripping would make the image depend on the binutils of the machine that builds it.
install -D -m 0755 -o 0 -g 0 "$NODE_BINARY" "$root/usr/local/bin/node"

# systemctl on the tree. Of an imported one units may be absent.
units() {
    if [[ ${IMPORTED-} != 1 ]]; then
        systemctl --root="$root" "$@"
        return
    fi
    local verb=$2 unit
    for unit in "${@:3}"; do
        systemctl --root="${root:-/}" --quiet "$verb" "$unit" 2>/dev/null || true
    done
}

# What runs on a node. Masked is what costs boot time or makes no sense without a disk.
units --quiet enable provision-agent.service provision-progress.service provision-restore-libbpf.service provision-storage.service \
    systemd-networkd.service systemd-networkd-wait-online.service ssh.service
units --quiet disable nfs-server.service rpcbind.service rpcbind.socket e2scrub_reap.service \
    dpkg-db-backup.timer e2scrub_all.timer fstrim.timer nfs-blkmap.service systemd-pstore.service nfs-client.target \
    apt-daily.timer apt-daily-upgrade.timer
units --quiet mask sshd-keygen.service rpcbind.service rpcbind.socket \
    nfs-blkmap.service systemd-firstboot.service ldconfig.service systemd-hwdb-update.service \
    systemd-journal-catalog-update.service systemd-update-done.service systemd-machine-id-commit.service \
    systemd-remount-fs.service systemd-networkd-persistent-storage.service systemd-random-seed.service \
    systemd-udev-load-credentials.service dracut-shutdown.service rpc-statd-notify.service auth-rpcgss-module.service \
    modprobe@configfs.service modprobe@drm.service modprobe@fuse.service sys-kernel-config.mount sys-fs-fuse-connections.mount \
    systemd-pcrmachine.service systemd-tpm2-setup-early.service systemd-tpm2-setup.service systemd-hibernate-clear.service \
    mdadm-shutdown.service mdmonitor.service mdcheck_start.timer mdcheck_continue.timer mdmonitor-oneshot.timer mdadm-waitidle.service
[[ ${IMPORTED-} != 1 ]] || units --quiet enable sshd.service # Fedora's name for it
units --quiet set-default multi-user.target

# Generators for what a diskless node has not. Each is a program to load over the network at every boot.
install -d -m 0755 "$root/etc/systemd/system-generators"
for generator in cryptsetup gpt-auto hibernate-resume integritysetup ssh tpm2 veritysetup; do
    ln -sfn /dev/null "$root/etc/systemd/system-generators/systemd-$generator-generator"
done
ln -sfn /dev/null "$root/etc/systemd/system-generators/nfs-server-generator"

# The image keeps the script that builds its initrd, and the script's settings, for the images that are derived from it.
printf 'DRACUT_MODULES="%s"\nDRACUT_DRIVERS="%s"\n' "$DRACUT_MODULES" "$DRACUT_DRIVERS" >"$root/usr/lib/provision/initrd.conf"
# An imported tree has the firmware that its author chose, and many NICs work without their optional files.
missing_firmware=fail
[[ ${IMPORTED-} != 1 ]] || missing_firmware=warn
chroot "${root:-/}" env TMPDIR=/tmp bash /usr/lib/provision/build-initrd "$missing_firmware"

# Nothing secret, nothing of the build host, nothing that differs from one build to the next. Identity comes with the overlay.
rm -f "$root"/etc/ssh/ssh_host_* "$root"/etc/resolv.conf "$root"/etc/hostname "$root"/etc/*- "$root"/etc/.pwd.lock \
    "$root"/var/lib/dbus/machine-id "$root"/var/lib/systemd/random-seed "$root"/var/lib/systemd/catalog/database \
    "$root"/var/cache/ldconfig/aux-cache "$root"/var/lib/dpkg/*-old "$root"/etc/udev/hwdb.bin
rm -rf "$root"/var/cache/apt "$root"/var/cache/debconf/*-old "$root"/var/lib/apt/lists "$root"/var/log/journal "$root"/var/tmp/* \
    "$root"/tmp/*
[[ ! -d $root/var/log ]] || find "$root/var/log/" ! -type d -delete # many services fail to start without their log directory
[[ ${IMPORTED-} = 1 ]] || rm -rf "$root"/run/* # there it is memory, with this script in it
: >"$root/etc/machine-id" # empty: the boot is not a "first boot", which would enable every service by preset
usermod --root "${root:-/}" --lock --password '*' root 2>/dev/null || sed -i 's/^root:[^:]*:/root:*:/' "$root/etc/shadow"
install -d -m 0700 "$root/root/.ssh"

# "Up to date" for ConditionNeedsUpdate=: neither older nor newer than /usr.
touch "$root/etc/.updated" "$root/var/.updated"
