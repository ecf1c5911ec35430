#!/bin/bash
# provision-report PHASE [MESSAGE]: reports the state of this boot to the head. It prints nothing, never fails, and gives up after
# REPORT_SECONDS (20).
exec 2>/dev/null
if [[ -z ${PROVISION_TOKEN-} ]]; then
    [[ -r ${PROVISION:=/provision}/boot.env ]] || exit 0
    . "$PROVISION/boot.env"
fi
. "${LIB:-/usr/lib}/provision-head.sh"

REQUEST_SECONDS=${REPORT_SECONDS:-20} head_request /phase "$(phase_report "$1" "${2-}")" /dev/null
exit 0
