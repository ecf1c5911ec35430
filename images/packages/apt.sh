# shellcheck shell=sh disable=SC2154
# The package interface of edit.sh for Debian and Ubuntu.

apt_get() { DEBIAN_FRONTEND=noninteractive apt-get --yes "$@" </dev/null; }

packages_prepare() {
    export APT_CONFIG=/run/apt.conf
    cat >"$APT_CONFIG" <<CONFIG
APT::Cmd::Pattern-Only "true";
Dpkg::Use-Pty "false";
Dpkg::Options:: "--force-confold";
CONFIG
    [ ! -d "$here/mirrors" ] || cat "$here/mirrors/apt.conf" >>"$APT_CONFIG"
    mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/log/apt
    # Base images exclude these paths to stay small, but users expect them from added packages. dpkg obeys the last rule that matches.
    manuals=/etc/dpkg/dpkg.cfg.d/zz-provision-manuals
    if [ -d "${manuals%/*}" ] && [ ! -e $manuals ]; then
        printf 'path-include=/usr/share/%s/*\n' man info bash-completion zsh >$manuals
    fi
    # This policy keeps packages from starting their services.
    if [ ! -e /usr/sbin/policy-rc.d ]; then
        printf '#!/bin/sh\nexit 101\n' >/run/policy-rc.d
        chmod 0755 /run/policy-rc.d
        ln -s /run/policy-rc.d /usr/sbin/policy-rc.d
    fi
}

packages_use_mirrors() { [ ! -d "$here/mirrors" ] || perl "$here/apt-mirrors.pl" "" "$here/mirrors"; }

packages_prepare_shell() {
    echo "provision: reading package lists" >&2
    apt_get update -qq -o Acquire::Retries=0 -o Acquire::http::Timeout=10 >&2 || true
}

# Ubuntu 24.04 and Debian's container images list their archive in the deb822 format of sources.list(5).
packages_enable_component() {
    found=
    for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list.d/ubuntu.sources; do
        grep -Eqs '^(deb|Components:) ' "$file" || continue
        sed -Ei "/^(deb|Components:) /{/ $1( |\$)/!s/\$/ $1/}" "$file"
        found=yes
    done
    [ -n "$found" ] || fail "components requires the distribution's archive in /etc/apt/sources.list; use repositories instead"
}

packages_copy_settings() {
    copy_files /etc/apt
    copy_files /usr/local/share/ca-certificates
}

packages_add_repositories() {
    if grep -qs '^URIs: https:' "$here"/etc/apt/sources.list.d/*; then
        if has update-ca-certificates; then
            update-ca-certificates
        else
            packages_use_mirrors
            apt_get update
            packages_install ca-certificates
        fi
    fi
    [ ! -d "$here/etc" ] || cp -R "$here/etc" /
    packages_use_mirrors
    apt_get update --error-on=any
}

packages_install() { apt_get install --no-install-recommends --allow-downgrades "$@"; }

# An import removes only the files of older kernels. Their metapackages would install another one, which would replace the image's.
purge_omitted_kernels() {
    [ -n "$KERNEL_VERSION" ] || return 0
    for omitted in $(dpkg-query --search '/boot/vmlinuz-*' 2>/dev/null | sed -n 's|^linux-image-.*: /boot/vmlinuz-||p'); do
        [ "$omitted" = "$KERNEL_VERSION" ] || has_vmlinuz "$omitted" || packages_replace_kernel "$omitted" "$KERNEL_VERSION"
    done
}

# Unlike dist-upgrade, this removes no package. A new kernel is a new package.
packages_upgrade() {
    [ -n "$(find /var/lib/apt/lists -name '*_Packages*')" ] || fail "the image has no apt repository to upgrade from"
    purge_omitted_kernels
    apt_get upgrade --with-new-pkgs --no-install-recommends
    kept=$(apt_get --simulate --ignore-hold dist-upgrade | sed -n 's/^Inst \([^ ]*\) \[.*/ \1/p' | tr -d '\n')
    [ -z "$kept" ] || echo "W: the upgrade has left out packages that are held or conflict with others:$kept" >&2
    if [ -n "$KERNEL_VERSION" ] && ! installed_packages 'linux-image-*' | grep -q ' linux-image-[0-9]'; then
        echo "W: the upgrade installs no new kernel release, because the image has no metapackage such as linux-image-amd64" >&2
    fi
}

packages_install_headers() {
    [ -n "$(find /var/lib/apt/lists -name '*_Packages*')" ] || apt_get update
    packages_install "linux-headers-$1"
}

installed_packages() { dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Depends},\n' "$@" 2>/dev/null | sed -n 's/^installed //p'; }

# Ubuntu keeps the modules in packages of their own, and many NIC drivers in an optional one. A kernel that the script installed may have no package.
packages_replace_kernel() {
    if [ -n "$(installed_packages "linux-modules-extra-$1")" ] && apt-cache show "linux-modules-extra-$2" >/dev/null 2>&1; then
        packages_install "linux-modules-extra-$2"
    fi
    # apt would keep the old headers or a metapackage by installing a third kernel. All flavors of a release share some of the headers.
    release=${1%-*}
    old=$({
        installed_packages "linux-*-$1" "linux-image-$1-unsigned"
        installed_packages 'linux-image-*' 'linux-headers-*' | grep -F -e "-$1 " -e "-$1," || true
        case $2 in "$release"-*) ;; *) installed_packages "linux-headers-$release" "linux-headers-$release-common" "linux-kbuild-$release" ;; esac
    } | cut -d ' ' -f 1 | sort -u)
    # shellcheck disable=SC2086
    [ -z "$old" ] || apt_get purge $old
}

packages_clean() {
    [ ! -d "$here/mirrors" ] || perl "$here/apt-mirrors.pl" ""
    [ "$(readlink /usr/sbin/policy-rc.d)" != /run/policy-rc.d ] || rm /usr/sbin/policy-rc.d
    rm -rf /var/cache/apt /var/lib/apt/lists /var/cache/debconf/*-old /var/lib/dpkg/*-old /etc/apt/sources.list.d/provision-build-*.sources
}
