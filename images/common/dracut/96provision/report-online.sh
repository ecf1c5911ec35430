#!/bin/sh
# The network is up, the root is not mounted yet.
if [ ! -e /run/provision-online ]; then
    : >/run/provision-online
    _message="network up on $1"
    [ -s /run/provision/network-fallback ] && _message="$(cat /run/provision/network-fallback); $_message"
    /usr/bin/provision-report starting "$_message" </dev/null >/dev/null 2>&1 &
    [ -e /run/provision-watched ] || /usr/bin/provision-watch-boot </dev/null >/dev/null 2>&1 &
    unset _message
fi
