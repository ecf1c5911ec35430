#!/bin/sh
# root=ram:http://HEAD/…/root.squashfs: the root is fetched into memory. Seen from here it is a network root like NFS: netroot.sh runs
# /sbin/ramroot when the network is up, and once more where that failed (retry-root.sh).
command -v getarg >/dev/null || . /lib/dracut-lib.sh

_root=$(getarg root=)
case $_root in
    ram:http://*)
        root=ram
        netroot=$_root
        rootok=1
        # shellcheck disable=SC2016
        echo '[ -e $NEWROOT/proc ]' >"$hookdir"/initqueue/finished/ramroot.sh
        ;;
esac
unset _root
