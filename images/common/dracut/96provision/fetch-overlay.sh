#!/bin/bash
# provision-overlay [PHASE MESSAGE]: fetches the private part of the node's overlay over TLS, and unpacks it to /provision. The first
# request carries the phase report, which saves a connection. After a failure it prints the reason, and exits with 75 if the head was
# unavailable for PATIENCE_SECONDS (300), and otherwise with 1.
PROVISION=${PROVISION:-/provision}
. "$PROVISION/boot.env"
. "${LIB:-/usr/lib}/provision-head.sh"
archive=$PROVISION/private.cpio errors=$PROVISION/errors identity=$PROVISION/identity.json

fail() {
    echo "cannot fetch the node's overlay: $1"
    rm -f "$archive"
    exit "${2:-1}"
}

# Prints why the last request has not returned the overlay.
reason() {
    local said
    if [[ -z $status ]]; then
        said=$(grep -v '^verify depth\|^depth=\|^Connecting to' "$errors" | head -n 1)
        echo "no complete response from the head over TLS${said:+ ($said)}"
    elif [[ $(head -c 2000 "$archive") =~ \"message\":\"(([^\"\\]|\\.)*)\" ]]; then
        echo "${BASH_REMATCH[1]//\\\"/\"}"
    else
        echo "the head returned HTTP status $status"
    fi
}

# A machine may be able to prove its identity only once in a boot, so a later run of this script reuses the proof.
if [[ ! -e $identity && -e ${LIB:-/usr/lib}/provision-identity.sh ]]; then
    . "${LIB:-/usr/lib}/provision-identity.sh"
    claim=$(identity_claim 2>"$errors") || {
        code=$?
        fail "$(tail -n 1 "$errors")" $((code == 75 ? 75 : 1))
    }
    printf '%s' "$claim" >"$identity"
fi
fields=
[[ ! -s $identity ]] || fields="\"identity\":$(<"$identity")"
report=${1:+\"report\":$(phase_report "$1" "${2-}")${fields:+,}}

# $SECONDS follows the clock, which a response may set.
uptime_seconds() {
    local uptime _
    read -r uptime _ </proc/uptime
    echo "${uptime%.*}"
}

deadline=$(($(uptime_seconds) + ${PATIENCE_SECONDS:-300}))
while :; do
    head_request /overlay "{$report$fields}" "$archive" 2>"$errors"
    case $status in
        200) break ;;
        '' | 5??) ;;
        *) fail "$(reason)" ;;
    esac
    [[ -z $status ]] || report=
    (($(uptime_seconds) < deadline)) || fail "$(reason)" 75
    echo "provision: waiting for the node's overlay: $(reason)" >&2
    sleep 1
done

output=$(cd "$PROVISION/.." && cpio --extract --unconditional --preserve-modification-time --quiet <"$archive" 2>&1) \
    || fail "cannot unpack it: $output"
rm -f "$archive" "$identity"
