#!/bin/sh
# Declares the kinds of root= that open a root file. For dracut they are network roots: it runs /sbin/KINDroot when the network is up,
# and again after a failure (retry-root.sh).
command -v getarg >/dev/null || . /lib/dracut-lib.sh

_root=$(getarg root=)
case $_root in
    ram:http://* | nfsfile:*)
        root=${_root%%:*}
        netroot=$_root
        rootok=1
        # shellcheck disable=SC2016
        echo '[ -e $NEWROOT/proc ]' >"$hookdir"/initqueue/finished/root-file.sh
        ;;
esac
unset _root
