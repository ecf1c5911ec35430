# shellcheck shell=sh disable=SC2154
# The package interface of edit.sh for Enterprise Linux and Fedora. It uses only what dnf 4 and dnf5 have in common.

dnf_program=$(command -v dnf || command -v dnf5)

# A package such as epel-release can have added a repository since the last run.
run_dnf() {
    packages_use_mirrors
    "$dnf_program" --assumeyes "$@" </dev/null
}

# use_mirror NAME LIST BASE: comments out the mirror lists whose URL starts with LIST. The repository files have a commented baseurl that
# starts with BASE, which gives the path below the mirror. The added lines stand between two markers, for restore_repositories.
use_mirror() {
    [ -e "$here/mirrors/$1" ] || return 0
    url=$(sed 's/[\\%&]/\\&/g' "$here/mirrors/$1")
    list="^(mirrorlist|metalink) *= *https?://$2" base="^#? *baseurl *= *https?://$3"
    grep -Els -e "$list" -e "$base" /etc/yum.repos.d/*.repo | while read -r file; do
        # A file without such a baseurl keeps its mirror lists, unless dnf can do without its repositories.
        grep -Eiq -e "$base" -e '^skip_if_unavailable *= *(1|true|yes)' "$file" || continue
        sed -Ei -e "\\%$list%s/^/#provision-mirror# /" -e "\\%$base%{h; s/^/#provision-mirror# /p; g" \
            -e "s%$base%#provision-mirror-start#\\nbaseurl=$url%" -e "r $here/mirrors/$1.repo" -e 'a #provision-mirror-end#' -e '}' "$file"
    done
}

restore_repositories() {
    grep -ls '^#provision-mirror' /etc/yum.repos.d/* | while read -r file; do
        sed -i -e '/^#provision-mirror-start#/,/^#provision-mirror-end#/d' -e 's/^#provision-mirror# //' "$file"
    done
}

# shellcheck disable=SC2016
packages_use_mirrors() {
    restore_repositories
    use_mirror rocky 'mirrors\.rockylinux\.org/' 'dl\.rockylinux\.org/(\$contentdir|pub/rocky)'
    use_mirror alma 'mirrors\.almalinux\.org/' 'repo\.almalinux\.org/almalinux'
    use_mirror epel 'mirrors\.fedoraproject\.org/.*repo=(testing-)?epel' '(download\.example|(dl|download)\.fedoraproject\.org)/pub/epel'
}

packages_prepare() {
    # AlmaLinux's container images have no /boot, and the kernel's scriptlets write there.
    mkdir -p /boot /etc/rpm
    # This plugin of rpm 4.20 runs scriptlets in new namespaces, which the sandbox may not create.
    echo '%__transaction_unshare %{nil}' >/etc/rpm/macros.provision-build
}

# dnf downloads its metadata when it needs it.
packages_prepare_shell() { :; }

repository_files() { grep -ls "^\[$1\]" /etc/yum.repos.d/*.repo; }

# config-manager is a plugin that an image may lack, and its syntax differs in dnf5.
packages_enable_component() {
    files=$(repository_files "$1") ||
        fail "the base image has no repository $1; it has: $(sed -n 's/^\[\(.*\)\].*/\1/p' /etc/yum.repos.d/*.repo 2>/dev/null |
            grep -Ev -e '-(debug|debuginfo|source)$' | tr '\n' ' ')"
    echo "$files" | while read -r file; do
        sed -i -e "/^\[$1\]/,/^\[/{/^enabled *=/d}" -e "/^\[$1\]/a enabled=1" "$file"
    done
}

packages_copy_settings() {
    for directory in /etc/dnf /etc/yum.repos.d /etc/pki; do copy_files "$directory"; done
    [ ! -d "$here/files/etc/pki/ca-trust" ] || update-ca-trust
}

packages_add_repositories() {
    [ ! -d "$here/etc" ] || cp -R "$here/etc" /
    run_dnf makecache
}

# Like apt-get, this replaces conflicting packages, such as the curl-minimal of container images.
dnf_install() { run_dnf install --allowerasing --setopt=install_weak_deps=False "$@"; }

# A package such as epel-release defines a repository, which dnf reads only at its next start.
packages_install() {
    for package; do
        case ${package##*/} in
        *-release | *-release-[0-9]* | *-release-latest-*) dnf_install "$package" ;;
        esac
        case ${package##*/} in
        epel-release*)
            # EPEL's packages depend on those of CRB, which EL 8 calls PowerTools.
            for id in crb powertools; do
                ! repository_files "$id" >/dev/null || packages_enable_component "$id"
            done
            ;;
        esac
    done
    dnf_install "$@"
}

packages_upgrade() { run_dnf upgrade --setopt=install_weak_deps=False; }

# The package's name depends on the kernel's variant, but each of them provides this.
packages_install_headers() { dnf_install "kernel-devel-uname-r = $1"; }

# dkms and kernel-devel-matched pull in the newest kernel-core without kernel-modules, which has most NIC drivers.
# The new kernel therefore gets every module package that the old one had, for its own variant, such as kernel-64k.
packages_replace_kernel() {
    core=$(rpm --query --file --queryformat '%{NAME}' "/lib/modules/$2/vmlinuz" 2>/dev/null) || core=kernel-core
    for name in $(rpm --query --all --queryformat '%{NAME} %{VERSION}-%{RELEASE}.%{ARCH}\n' 'kernel*-modules*' |
        while read -r name version; do [ "$version" != "${1%+*}" ] || echo "$name"; done); do
        wanted=${core%-core}-modules${name#*-modules}-${2%+*}
        rpm --quiet --query "$wanted" || [ -z "$(run_dnf --quiet repoquery "$wanted")" ] || dnf_install "$wanted"
    done
    # A vendor's kmod package may own the directory itself, and also serves the new kernel.
    old=$(for place in "/lib/modules/$1/kernel" "/lib/modules/$1/vmlinuz"; do
        if owners=$(rpm --query --file "$place" 2>/dev/null); then echo "$owners"; fi
    done)
    # shellcheck disable=SC2086
    [ -z "$old" ] || run_dnf remove --setopt=protect_running_kernel=False --setopt=clean_requirements_on_remove=False $old
}

packages_clean() {
    restore_repositories
    rm -rf /var/cache/dnf/* /var/cache/libdnf5/* /var/tmp/dnf-* /etc/yum.repos.d/provision-build-*.repo /etc/rpm/macros.provision-build
}
