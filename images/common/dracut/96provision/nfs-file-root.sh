#!/bin/sh
# nfsfileroot INTERFACE nfsfile:SERVER:FILE:OPTIONS NEWROOT: mounts the root file from NFS. The node reads only the blocks that it uses.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
command -v getarg >/dev/null || . /lib/dracut-lib.sh
. /usr/lib/provision-root.sh
_place=/run/provision-nfs
_source=${2#nfsfile:}
_options=${_source##*:}
_source=${_source%:*}

[ -d "$3/proc" ] && exit 0
# The private part of the overlay identifies the node's disk. If the head is unavailable, dracut runs this script again.
if grep -qs '^PROVISION_ROOT_DISK=' /provision/boot.env && [ ! -d /provision/root ]; then
    _reason=$(PATIENCE_SECONDS=20 provision-overlay </dev/null)
    case $? in
        0) ;;
        75) echo "provision: $_reason" >&2 && exit 1 ;;
        *) provision_give_up "$_reason" ;;
    esac
fi
if [ -e /provision/root-disk.env ] && provision-disk-root "$3"; then
    [ -e /dev/root ] || ln -s null /dev/root
    exit 0
fi
mkdir -p "$_place"
mount -t nfs4 -o "$_options" "${_source%/*}" "$_place" || exit 1
provision_open_root "$_place/${_source##*/}" "$3"
_status=$?
# The loop device keeps the file open. If the mount stayed visible, systemd would fail to unmount it at every shutdown.
umount --lazy --no-canonicalize --internal-only "$_place"
# Another attempt would read the same bytes.
[ "$_status" != 2 ] || provision_give_up "$root_damage"
[ "$_status" = 0 ] || exit 1
[ -e /dev/root ] || ln -s null /dev/root
