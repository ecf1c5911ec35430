#!/bin/sh
# Changes a copy of a built image. Runs inside the copy (inside.sh), and needs only a POSIX shell there.
#
#   edit.sh derive         applies the files that server/image/derive-inputs.ts has put beside this script
#   edit.sh shell COMMAND  runs COMMAND with the package manager ready for use
#
# Lines that start with "==> " are progress reports for server/image/derive.ts.
set -eu
umask 022
here=$(dirname "$0")
mode=$1
shift

step() { [ "$mode" = shell ] || echo "==> $1"; }
fail() {
    echo "E: $1" >&2
    exit 1
}
has() { command -v "$1" >/dev/null; }
kernels() { ls /usr/lib/modules; }
apt_install() { DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends "$@" </dev/null; }

# Keeps packages from starting their services and from building an initrd.
prepare() {
    export INITRD=No APT_CONFIG=/run/apt.conf
    [ -e /etc/hosts ] || [ -L /etc/hosts ] || ln -s /run/hosts /etc/hosts
    has apt-get || return 0
    cat >"$APT_CONFIG" <<CONFIG
APT::Cmd::Pattern-Only "true";
Dpkg::Use-Pty "false";
Dpkg::Options:: "--force-confold";
CONFIG
    mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/log/apt
    if [ ! -e /usr/sbin/policy-rc.d ]; then
        printf '#!/bin/sh\nexit 101\n' >/run/policy-rc.d
        chmod 0755 /run/policy-rc.d
        ln -s /run/policy-rc.d /usr/sbin/policy-rc.d
    fi
}

# Removes build leftovers, and the keys that packages generate: every machine on the node network can read an image.
clean() {
    for link in /etc/hosts /etc/resolv.conf /usr/sbin/policy-rc.d; do
        case $(readlink "$link" || true) in /run/hosts | /run/resolv.conf | /run/policy-rc.d) rm "$link" ;; esac
    done
    rm -rf /var/cache/apt /var/lib/apt/lists /var/cache/debconf/*-old /var/lib/dpkg/*-old /var/cache/ldconfig/aux-cache \
        /etc/passwd- /etc/group- /etc/shadow- /etc/gshadow- /etc/.pwd.lock /etc/apt/sources.list.d/provision-build-*.sources \
        /etc/ssh/ssh_host_* /etc/munge/munge.key /var/lib/dkms/mok.key /var/lib/dbus/machine-id
    [ ! -d /var/log ] || find /var/log/ -type f -exec rm {} +
    if [ -f /etc/machine-id ]; then
        : >/etc/machine-id
        touch /etc/.updated /var/.updated # see ConditionNeedsUpdate= in systemd.unit(5)
    fi
}

# copy_files DIRECTORY: copies that part of the definition's files into the image. Existing directories keep their modes.
copy_files() {
    [ -d "$here/files$1" ] || return 0
    (cd "$here/files" && find ".$1" -exec sh -ec '
        for path; do
            if [ -d "$path" ] && [ ! -L "$path" ]; then
                mkdir -p "/$path"
            else
                rm -f "/$path"
                cp -Pp "$path" "/$path"
            fi
        done' sh {} +)
}

add_repositories() {
    copy_files /etc/apt
    copy_files /usr/local/share/ca-certificates
    if [ -s "$here/components" ]; then
        [ -f /etc/apt/sources.list ] || fail "components requires /etc/apt/sources.list in the base image; use repositories instead"
        while read -r component; do
            sed -i "/^deb /{/ $component\( \|\$\)/!s/\$/ $component/}" /etc/apt/sources.list
        done <"$here/components"
    fi
    if grep -qs '^URIs: https:' "$here"/apt/sources.list.d/*; then
        if has update-ca-certificates; then
            update-ca-certificates
        else
            apt-get update
            apt_install ca-certificates
        fi
    fi
    [ ! -d "$here/apt" ] || cp -R "$here/apt" /etc/
    apt-get update --error-on=any
}

# Packages enable these services, which fail on nodes that do not get a key and a configuration from the head.
installed_cluster_units() {
    for unit in munge slurmd slurmctld; do
        [ ! -e "/usr/lib/systemd/system/$unit.service" ] || echo "$unit.service"
    done
}

disable_new_cluster_units() {
    for unit in $(installed_cluster_units); do
        echo "$base_units" | grep -qx "$unit" || rm -f "/etc/systemd/system/multi-user.target.wants/$unit"
    done
}

# An image has one kernel. A newly installed kernel replaces that of the base image.
remove_replaced_kernel() {
    [ "$(kernels | wc -l)" -gt 1 ] && has apt-get && [ -d "/usr/lib/modules/$base_kernel" ] || return 0
    step "removing the kernel of the base image"
    DEBIAN_FRONTEND=noninteractive apt-get purge --yes "linux-image-$base_kernel" </dev/null
    rm -rf "/usr/lib/modules/${base_kernel:?}"
}

# DKMS defaults to the running kernel, which is the head's. This builds every registered module for the image's kernel.
build_dkms_modules() {
    has dkms || return 0
    modules=$(dkms status | sed -n 's|^\([^ ,:]*/[^ ,:]*\)[,:].*|\1|p' | sort -u)
    for module in $modules; do
        ! dkms status -k "$KERNEL_VERSION" "$module" | grep -q ': installed' || continue
        step "building kernel modules"
        install_kernel_headers
        if ! dkms install -k "$KERNEL_VERSION" "$module"; then
            tail -n 12 "/var/lib/dkms/$module/build/make.log" >&2 || true
            fail "DKMS failed to build $module for the kernel $KERNEL_VERSION"
        fi
    done
}

install_kernel_headers() {
    [ ! -e "/usr/lib/modules/$KERNEL_VERSION/build" ] && has apt-get || return 0
    [ -n "$(find /var/lib/apt/lists -name '*_Packages*')" ] || apt-get update
    apt_install "linux-headers-$KERNEL_VERSION" || fail "cannot install the headers of the kernel $KERNEL_VERSION"
}

settle_kernel() {
    remove_replaced_kernel
    KERNEL_VERSION=$(kernels | head -n 1)
    build_dkms_modules
}

# Prints a checksum of the files that can affect the initrd: kernel, modules, firmware, and the settings of dracut and modprobe.
initrd_inputs() {
    {
        find /usr/lib/modules -name '*.ko*' -exec stat -c '%n %s %Y' {} +
        find /boot /usr/lib/firmware /etc/modprobe.d /usr/lib/modprobe.d /etc/dracut.conf /etc/dracut.conf.d /usr/lib/dracut \
            /usr/lib/provision/initrd-drivers -type f -exec stat -c '%n %s %Y' {} + || true
    } 2>/dev/null | sort | md5sum
}

derive() {
    inputs_before=$(initrd_inputs)
    if [ -s "$here/packages" ] || [ -s "$here/components" ] || [ -d "$here/apt" ]; then
        step "reading package lists"
        add_repositories
    fi
    if [ -s "$here/packages" ]; then
        step "installing packages"
        set --
        while read -r package; do set -- "$@" "$package"; done <"$here/packages"
        apt_install "$@"
        disable_new_cluster_units
        settle_kernel
    fi
    copy_files /
    if [ -e "$here/script" ]; then
        step "running the script"
        (cd "$PROVISION_DEFINITION" && DEBIAN_FRONTEND=noninteractive "./$(cat "$here/script")" /) ||
            fail "the script $(cat "$here/script") exited with status $?"
    fi
    settle_kernel
    if [ -s "$here/drivers" ]; then
        while read -r driver; do
            modprobe --set-version "$KERNEL_VERSION" --show-depends "$driver" >/dev/null ||
                { depmod "$KERNEL_VERSION" && modprobe --set-version "$KERNEL_VERSION" --show-depends "$driver" >/dev/null; } ||
                fail "the kernel $KERNEL_VERSION has no driver $driver"
        done <"$here/drivers"
        cat "$here/drivers" >>/usr/lib/provision/initrd-drivers
    fi
    # An image without dracut uses the initrd of another image.
    if has dracut && [ "$(initrd_inputs)" != "$inputs_before" ]; then
        step "building the initrd"
        [ -e /usr/lib/provision/build-initrd ] || fail "the base image was built by an earlier release, and cannot rebuild its initrd"
        # The sandbox may not create device files.
        DRACUT_NO_MKNOD=1 bash /usr/lib/provision/build-initrd warn
    fi
}

shell() {
    if has apt-get; then
        echo "provision: reading package lists" >&2
        apt-get update -qq -o Acquire::Retries=0 -o Acquire::http::Timeout=10 </dev/null >&2 || true
    fi
    "$@"
    disable_new_cluster_units
    settle_kernel >&2
}

base_kernel=$(kernels | head -n 1)
base_units=$(installed_cluster_units)
export KERNEL_VERSION="$base_kernel"
prepare
"$mode" "$@"
clean
