#!/bin/sh
# Copies programs from the initrd to the writable layer, so that the node does not read the same bytes again from the root file on NFS.
# The list names those that are identical in both (server/nodes/image/boot-files.ts). The copies occupy about 30 MB that the kernel cannot
# reclaim, so a machine with less than 1 GiB, or with its own limit for that layer, does without them.
command -v getarg >/dev/null || . /lib/dracut-lib.sh

_list=$NEWROOT/usr/lib/provision/programs-in-initrd
read -r _ _memory_kib _ <"${PROC:-/proc}/meminfo"
if [ -d "${RUN:-/run}/provision-nfs" ] && [ "$_memory_kib" -ge 900000 ] && [ -s "$_list" ] && ! getarg provision.overlay_size= >/dev/null; then
    (cd "${INITRD:-/}" && cpio --pass-through --unconditional --preserve-modification-time --quiet "$NEWROOT" <"$_list")
fi
unset _list _memory_kib
