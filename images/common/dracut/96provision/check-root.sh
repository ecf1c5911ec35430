#!/bin/sh
# Checks that the mounted image can start. After the switch to it, these faults would end in a kernel panic or a hang that the head
# never learns about.
command -v getarg >/dev/null || . /lib/dracut-lib.sh
. /usr/lib/provision-lib.sh
. /usr/lib/provision-root.sh

provision_fail() {
    /usr/bin/provision-report root "root mounted" </dev/null >/dev/null 2>&1
    provision_give_up "$1"
}

if getargbool 0 rd.live.overlay.overlayfs && ! grep -q " $NEWROOT overlay " /proc/mounts; then
    provision_fail "cannot mount the writable layer on the root file system: $(provision_reason 3)"
# Before Linux 5.7, overlayfs cannot copy the ACLs of NFS 4.
elif getargbool 0 rd.live.overlay.overlayfs && ! _output=$(touch "$NEWROOT/etc/.updated" 2>&1); then
    provision_fail "cannot write to the root file system ($_output); with a kernel older than Linux 5.7, set root=ram"
# The C library refuses to start on a processor that is too old for it, such as one without x86-64-v3 for Enterprise Linux 10.
elif ! _output=$(chroot "$NEWROOT" /bin/sh -c : 2>&1); then
    provision_fail "the image's programs do not run on this machine: ${_output:-/bin/sh crashed}"
fi
unset _output
