#!/bin/bash
# Builds the common initrd in a freshly installed Debian tree. mmdebstrap runs this as --customize-hook, with the root directory as $1.
# The head then adds the agent's runtime and units, as it does for an imported tree (server/nodes/image/adapt/adapt.ts).
#
#   COMMON_DIRECTORY   images/common of Provision
#   NODE_BINARY        Node 26 for the image's architecture
#   DRACUT_MODULES     space-separated, from image.yaml
#   SOURCE_DATE_EPOCH  the upper limit for file timestamps
set -euo pipefail
umask 022

root=${1%/}
: "${COMMON_DIRECTORY:?}" "${NODE_BINARY:?}" "${DRACUT_MODULES:?}" "${SOURCE_DATE_EPOCH:?}"

# The head serves the arm64 boot loaders from this image (server/netboot/boot/loader-directories.ts), because Debian 12 has none for an
# x86-64 head. Their packages are only unpacked, since nodes do not need them.
if [[ -e $root/usr/lib/ld-linux-aarch64.so.1 ]]; then
    work=$(mktemp -d "$root/tmp/loaders.XXXXXX")
    (cd "$work" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -o APT::Sandbox::User=root download ipxe grub-efi-arm64-unsigned)
    for package in "$work"/*.deb; do dpkg-deb --extract "$package" "$work"; done
    install -D -m 0644 -t "$root/usr/lib/provision/loaders" \
        "$work/usr/lib/ipxe/ipxe-arm64.efi" "$work/usr/lib/grub/arm64-efi/monolithic/grubnetaa64.efi"
    rm -r "$work"
fi

# tpm2 links libcurl for one command that the initrd does not use. With its dependencies, that library would add about 4 MB to every boot
# and slow down each call, so the initrd gets a stub. Without a compiler for the image's architecture, it gets the real library.
stub_libcurl() {
    local compiler=x86_64-linux-gnu-gcc directory=/usr/lib/provision/tpm names library
    [[ ! -e $root/usr/lib/ld-linux-aarch64.so.1 ]] || compiler=aarch64-linux-gnu-gcc
    [[ -x $root/usr/bin/tpm2 ]] && command -v $compiler >/dev/null || return 0
    names=$(tr '\0' '\n' <"$root/usr/bin/tpm2" | grep -axE 'curl_[a-z_]+|CURL_[A-Z]+_[0-9]+|libcurl[a-z-]*\.so\.[0-9]+' | sort -u) || return 0
    # Debian has one libcurl for each TLS library.
    library=$(grep -m 1 ^libcurl <<<"$names") || return 0
    mkdir -p "$root$directory"
    sed -n 's/^CURL_.*/& { global: *; };/p' <<<"$names" >"$root$directory/versions"
    sed -n 's/^curl_.*/void &(void) { __builtin_trap(); }/p' <<<"$names" \
        | $compiler -x c - -shared -nostdlib -s -Wl,-soname,"$library",--version-script,"$root$directory/versions" -o "$root$directory/$library" \
        && chroot "$root" env LD_LIBRARY_PATH=$directory LD_BIND_NOW=1 /usr/bin/tpm2 rc_decode 0 >/dev/null \
        || rm -r "${root:?}$directory"
    rm -f "$root$directory/versions"
}
stub_libcurl

# The image keeps the dracut module and the script, so that a derived image can build the initrd with its own dracut configuration.
install -D -m 0755 -t "$root/usr/lib/dracut/modules.d/96provision" "$COMMON_DIRECTORY"/dracut/96provision/*.sh
install -m 0644 -t "$root/usr/lib/dracut/modules.d/96provision" "$COMMON_DIRECTORY"/dracut/96provision/*.conf
install -D -m 0755 -t "$root/usr/lib/provision" "$COMMON_DIRECTORY/build-initrd"
printf 'DRACUT_MODULES="%s"\n' "$DRACUT_MODULES" >"$root/usr/lib/provision/initrd.conf"
chroot "$root" env TMPDIR=/tmp bash /usr/lib/provision/build-initrd

install -D -m 0755 "$NODE_BINARY" "$root/usr/local/bin/node"
chroot "$root" env PATH=/usr/local/bin:/usr/sbin:/usr/bin bash <"$COMMON_DIRECTORY/list-programs" >"$root/usr/lib/provision/lendable-programs"

# These files differ from one build to the next.
rm -f "$root"/var/lib/systemd/catalog/database "$root"/etc/udev/hwdb.bin
