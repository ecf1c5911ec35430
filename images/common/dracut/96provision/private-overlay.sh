#!/bin/sh
# Fetches the private part of the overlay, and reports that the root is mounted. It is there already with root=disk.
command -v getarg >/dev/null || . /lib/dracut-lib.sh
. /usr/lib/provision-root.sh

if [ ! -d /provision/root ]; then
    _reason=$(provision-overlay root "root mounted" </dev/null) || provision_give_up "$_reason"
    : >/provision/root-reported
    unset _reason
fi
