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

# The head serves boot loaders from this image (server/netboot/boot/loader-directories.ts), because its own distribution may have none,
# an old iPXE, or a shim that does not trust Debian's kernels. Their packages are only unpacked, since nodes do not need them.
loaders=$root/usr/lib/provision/loaders
packages=(ipxe shim-signed grub-efi-amd64-signed)
[[ ! -e $root/usr/lib/ld-linux-aarch64.so.1 ]] || packages=(ipxe grub-efi-arm64-unsigned)
work=$(mktemp -d "$root/tmp/loaders.XXXXXX")
(cd "$work" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -o APT::Sandbox::User=root download "${packages[@]}")
# The package provision-node-image lists the versions and licences from this small package database.
mkdir -p "$loaders/packages/var/lib/dpkg"
for package in "$work"/*.deb; do
    dpkg-deb --extract "$package" "$work"
    name=$(dpkg-deb --field "$package" Package)
    printf '%s\nStatus: install ok installed\n\n' "$(dpkg-deb --field "$package")" >>"$loaders/packages/var/lib/dpkg/status"
    copyright=usr/share/doc/$name/copyright
    [[ ! -e $work/$copyright ]] || install -D -m 0644 "$work/$copyright" "$loaders/packages/$copyright"
done
if [[ -e $root/usr/lib/ld-linux-aarch64.so.1 ]]; then
    install -m 0644 -t "$loaders" "$work/usr/lib/ipxe/ipxe-arm64.efi" "$work/usr/lib/grub/arm64-efi/monolithic/grubnetaa64.efi"
else
    install -m 0644 -t "$loaders" "$work/usr/lib/ipxe/undionly.kpxe" "$work/usr/lib/ipxe/snponly.efi"
    install -D -m 0644 "$work/usr/lib/shim/shimx64.efi.signed" "$loaders/signed/shimx64.efi"
    install -D -m 0644 "$work/usr/lib/grub/x86_64-efi-signed/grubnetx64.efi.signed" "$loaders/signed/grubx64.efi"
fi
rm -r "$work"

compiler=x86_64-linux-gnu-gcc
[[ ! -e $root/usr/lib/ld-linux-aarch64.so.1 ]] || compiler=aarch64-linux-gnu-gcc

# stub DIRECTORY USER LIBRARY VERSIONS: builds a library in DIRECTORY with the symbols that the file USER imports from it, all of which crash.
# LIBRARY and VERSIONS are prefixes of the library's name and of its symbol versions. Without a compiler for the image's architecture,
# the initrd gets the real library.
stub() {
    local directory=$root$1 user=$2 library symbols version
    [[ -e $user ]] && command -v $compiler >/dev/null || return 0
    library=$(readelf --dynamic "$user" | grep -oP "(?<=\[)$3[a-z0-9_-]*\.so\.\d+") || return 0
    symbols=$(readelf --wide --dyn-syms "$user" | grep -oP "(?<= UND )\w+@$4\S*") || return 0
    mkdir -p "$directory"
    for version in $(cut -d @ -f 2 <<<"$symbols" | sort -u); do
        echo "$version { global: $(sed -n "s/@$version\$/;/p" <<<"$symbols") };"
    done >"$directory/versions"
    sed 's/\(.*\)@.*/void \1(void) { __builtin_trap(); }/' <<<"$symbols" \
        | $compiler -x c - -shared -nostdlib -s -Wl,-soname,"$library",--version-script,"$directory/versions" -o "$directory/$library" || true
    rm "$directory/versions"
}

# These programs link libraries for functions that the initrd does not use. libcurl alone, with its dependencies, would add 4 MB to every boot.
stub /usr/lib/provision/tpm "$root/usr/bin/tpm2" libcurl CURL_
chroot "$root" env LD_LIBRARY_PATH=/usr/lib/provision/tpm LD_BIND_NOW=1 /usr/bin/tpm2 rc_decode 0 >/dev/null || rm -rf "$root/usr/lib/provision/tpm"
# trim.sh in the dracut module checks and installs these.
stub /usr/lib/provision/stubs "$(echo "$root"/usr/lib/*-linux-gnu/libtirpc.so.3)" libgssapi_krb5 gssapi_
stub /usr/lib/provision/stubs "$root/usr/bin/ip" libbpf LIBBPF_
stub /usr/lib/provision/stubs "$root/usr/bin/ip" libelf ELFUTILS_

cat >"$root/usr/lib/sysctl.d/51-provision.conf" <<'SYSCTL'
# Root's files in /shared belong to nobody. With Debian's value, the kernel would not let root create a file in that sticky directory.
fs.protected_regular = 0
SYSCTL

# The image keeps the dracut module and the script, so that a derived image can build the initrd with its own dracut configuration.
install -D -m 0755 -t "$root/usr/lib/dracut/modules.d/96provision" "$COMMON_DIRECTORY"/dracut/96provision/*.sh
install -m 0644 -t "$root/usr/lib/dracut/modules.d/96provision" "$COMMON_DIRECTORY"/dracut/96provision/*.conf "$COMMON_DIRECTORY"/dracut/96provision/*.awk
install -D -m 0755 -t "$root/usr/lib/provision" "$COMMON_DIRECTORY/build-initrd"
printf 'DRACUT_MODULES="%s"\n' "$DRACUT_MODULES" >"$root/usr/lib/provision/initrd.conf"
chroot "$root" env TMPDIR=/tmp bash /usr/lib/provision/build-initrd

# The head moves this file to /usr/lib/provision (server/nodes/image/adapt/runtime.ts).
install -D -m 0755 "$NODE_BINARY" "$root/usr/local/bin/node"
chroot "$root" env PATH=/usr/local/bin:/usr/sbin:/usr/bin bash <"$COMMON_DIRECTORY/list-programs" >"$root/usr/lib/provision/lendable-programs"

# Nodes get their NTP servers from the head or by DHCP. They usually cannot reach Debian's pool, and a whole cluster should not query it.
[[ ! -e $root/etc/chrony/chrony.conf ]] || sed -i 's/^pool /#&/' "$root/etc/chrony/chrony.conf"

# These files differ from one build to the next.
rm -f "$root"/var/lib/systemd/catalog/database "$root"/etc/udev/hwdb.bin "$root"/etc/mdadm/mdadm.conf
