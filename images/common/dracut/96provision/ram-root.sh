#!/bin/sh
# ramroot INTERFACE ram:URL NEWROOT: fetches a squashfs into memory of its own, goes on where an earlier try was cut off, and mounts it.
# Silent until something is wrong; the head sees the download itself.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
_place=/run/provision-image
_file=$_place/root.squashfs

[ -d "$3/proc" ] && exit 0
if [ ! -d "$_place" ]; then
    mkdir -p "$_place"
    # A limit of half of the memory, which a tmpfs has by itself, would keep out images that fit.
    mount -t tmpfs -o mode=0700,size=95% provision-image "$_place" || exit 1
fi
provision-fetch "${2#ram:}" "$_file" || exit 1
modprobe -q -a loop squashfs
if ! mount -t squashfs -o ro,loop "$_file" "$3"; then
    echo "provision: cannot mount $_file ($(stat -c %s "$_file") bytes); it will be downloaded again" >&2
    rm -f "$_file" "$_file.etag"
    exit 1
fi
[ -e /dev/root ] || ln -s null /dev/root
