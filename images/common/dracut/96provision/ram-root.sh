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

# from_cache URL TARGET: mounts the root file from the rack cache, or tells the head why not. `provision why` parses these messages.
from_cache() {
    if ! provision-fetch "$1" "$_file" 2>/run/provision-cache-error; then
        _reason=$(tail -n 1 /run/provision-cache-error)
        _report="cache failed: $1: ${_reason#provision: cannot download the root file system: }"
    else
        provision_open_root "$_file" "$2" whole
        case $? in
            0) return 0 ;;
            2) _report="cache damaged: $1: $root_damage" ;;
            *) _report="cache failed: $1: the file cannot be mounted" ;;
        esac
    fi
    echo "provision: $_report" >&2
    provision-report starting "$_report" </dev/null >/dev/null 2>&1
    rm -f "$_file" "$_file.etag"
    return 1
}

# The cache gets one attempt in each boot, so that a later attempt resumes the download from the head.
if [ ! -e /run/provision-cache-error ] && _cache=$(getarg provision.cache=) && from_cache "$_cache" "$3"; then
    [ -e /dev/root ] || ln -s null /dev/root
    exit 0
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
