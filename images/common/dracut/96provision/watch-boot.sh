#!/bin/sh
# Reports what the initrd is waiting for, so that `provision why` can show it if the boot hangs without failing. It starts when the
# network is up, and systemd kills it when the image's system takes over.
. /usr/lib/provision-lib.sh
: >/run/provision-watched

# Prints the command line of each process whose name matches a pattern.
processes_named() {
    for _file in $(grep -lx "$1" /proc/[0-9]*/comm); do
        tr '\0' ' ' <"${_file%comm}cmdline"
    done
}

reported=
for _round in 1 2 3 4 5 6 7 8; do
    sleep 45
    # A report after a failure would make the boot look alive again.
    [ ! -e /run/provision-failed ] || exit 0
    # A download may take long, and has its own time limit.
    [ -z "$(processes_named provision-fetch)" ] || continue
    mounting=$(processes_named 'mount\.nfs4\?')
    state="${mounting:+no response to ${mounting% }; }$(provision_reason 2)"
    [ "$state" = "$reported" ] || /usr/bin/provision-report starting "waiting: $state"
    reported=$state
done
