#!/bin/bash
# trim.sh DIRECTORY: removes what a network boot does not use from the initrd that dracut has assembled there. build-initrd runs it inside the
# image, because dracut adds its base modules and all libraries only after this module. Whatever a site has added stays usable.
set -euo pipefail
shopt -s nullglob
cd "$1"
stubs=/usr/lib/provision/stubs units=usr/lib/systemd/system hooks=var/lib/dracut/hooks

# users_of LIBRARY: prints the other files that name a library, whether they link it or load it.
users_of() {
    grep -rlF --exclude="${1%%.so*}[.-]*" --exclude=ld.so.cache "$1" usr || true
}

remove_unused() {
    for library; do
        [[ -n $(users_of "$library") ]] || rm -f usr/lib/*-linux-gnu/"$library"*
    done
}

# use_stub LIBRARY USER: replaces a library with its stub (debian-13/customize.sh), unless another program links it or an upgrade needs more of it.
use_stub() {
    [[ -e $stubs/$1 ]] || return 0
    for user in $(users_of "$1"); do
        # systemd loads such libraries on demand, and does without one that lacks its functions.
        [[ $user != */libsystemd-* ]] || continue
        [[ ${user##*/} == "$2"* && $(LD_LIBRARY_PATH=$stubs ldd -r "./$user" 2>&1) != *@(undefined symbol|not found)* ]] || return 0
    done
    for file in usr/lib/*-linux-gnu/"$1"; do cp --remove-destination "$stubs/$1" "$(readlink -f "$file")"; done
}

# This file names the temporary directory, which differs from one build to the next.
rm -f usr/lib/dracut/build-parameter.txt

# The root is mounted without Kerberos or ID mapping.
use_stub libgssapi_krb5.so.2 libtirpc.so
rm -rf usr/lib/*-linux-gnu/{libnfsidmap,libnss_hesiod.so.2}
remove_unused libkrb5.so.3 libk5crypto.so.3 libkrb5support.so.0 libkeyutils.so.1 libresolv.so.2 libnfsidmap.so.1

# With the real libbpf, systemd would read the kernel's type information and load test programs, for features that only the image's units use.
use_stub libbpf.so.1 ip
use_stub libelf.so.1 ip

# The root is never a local block device, its location never comes from DHCP, and the daemons of NFSv3 are absent.
rm -f usr/lib/systemd/system-generators/{dracut-rootfs-generator,systemd-gpt-auto-generator} \
    $hooks/cmdline/{00-parse-root,91-dhcp-root}.sh $hooks/cleanup/99-nfsroot-cleanup.sh

# The image's system runs these units again. Until then, devtmpfs and the daemons create the files that are needed.
rm -f $units/sysinit.target.wants/{kmod-static-nodes,systemd-tmpfiles-setup{,-dev,-dev-early}}.service

# The image's udev handles all devices again, so these can wait.
rm -f usr/lib/udev/{cdrom_id,dmi_memory_id,fido_id,mtd_probe,v4l_id} \
    usr/lib/udev/rules.d/60-{autosuspend,cdrom_id,drm,evdev,fido-id,input-id,sensor,serial}.rules \
    usr/lib/udev/rules.d/60-persistent-{alsa,input,storage-tape,v4l}.rules \
    usr/lib/udev/rules.d/7?-{joystick,memory,mouse,touchpad,uaccess,seat,seat-late,probe_mtd,sound-card}.rules

# The only loop device is that of the root file. Probing it for signatures would read about a megabyte over NFS.
echo 'KERNEL=="loop*", ENV{UDEV_DISABLE_PERSISTENT_STORAGE_RULES_FLAG}="1"' >usr/lib/udev/rules.d/59-provision-loop.rules

# dracut's own hook before udev only handles ifname=. Without hooks or arguments of the site, the unit needs to run only for these arguments.
site_files=($hooks/pre-udev/* etc/cmdline.d/*)
if [[ ${site_files[*]} == "$hooks/pre-udev/50-ifname-genrules.sh" ]]; then
    mkdir -p $units/dracut-pre-udev.service.d
    {
        printf '[Unit]\nConditionPathExists=\nConditionPathExists=/usr/lib/initrd-release\n'
        printf 'ConditionKernelCommandLine=|%s\n' ifname rd.break=pre-udev rd.driver.{blacklist,pre,post}
    } >$units/dracut-pre-udev.service.d/99-provision.conf
fi

# dracut starts two or three processes for each kernel argument that a hook looks up, and most are absent.
# shellcheck disable=SC2016
sed -i -e '2i . /usr/lib/provision-arguments.sh' \
    -e '/^getargs\?() {$/,/^}$/s/^    CMDLINE=$(getcmdline)$/    provision_may_have_argument "$@" || { debug_on; return 1; }/' \
    -e 's/^    _b=$(getarg "$@") ||/    provision_may_have_argument "$@" \&\& _b=$(getarg "$@") ||/' usr/lib/dracut-lib.sh
