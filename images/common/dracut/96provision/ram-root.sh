#!/bin/sh
# ramroot INTERFACE ram:URL NEWROOT: downloads the root file into a tmpfs, checks it and mounts it. It resumes an interrupted download.
# It reports no progress, because the head sees the download itself.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
command -v getarg >/dev/null || . /lib/dracut-lib.sh
. /usr/lib/provision-root.sh
_place=/run/provision-image
_file=$_place/root.squashfs

[ -d "$3/proc" ] && exit 0
if [ ! -d "$_place" ]; then
    mkdir -p "$_place"
    # A limit of half of the memory, which a tmpfs has by itself, would keep out images that fit.
    mount -t tmpfs -o mode=0700,size=95% provision-image "$_place" || exit 1
fi
provision-fetch "${2#ram:}" "$_file" || exit 1
provision_open_root "$_file" "$3" whole
case $? in
    0) ;;
    2)
        # A second download repairs an error in transit, but not a damaged file on the head.
        [ ! -e /run/provision-downloaded-again ] || provision_give_up "$root_damage"
        : >/run/provision-downloaded-again
        rm -f "$_file" "$_file.etag"
        exit 1
        ;;
    *) exit 1 ;;
esac
[ -e /dev/root ] || ln -s null /dev/root
