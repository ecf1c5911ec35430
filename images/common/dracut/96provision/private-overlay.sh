#!/bin/sh
# Fetches the private part of the overlay, and reports that the root is mounted. It is there already with root=disk, and with a head of
# an earlier release, whose loader has brought the whole overlay.
command -v getarg >/dev/null || . /lib/dracut-lib.sh
. /usr/lib/provision-root.sh

if [ -e /provision/authority.pem ] && [ ! -d /provision/root ]; then
    _reason=$(provision-overlay root "root mounted" </dev/null) || provision_give_up "$_reason"
    : >/provision/root-reported
    unset _reason
fi
