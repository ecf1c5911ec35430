#!/bin/bash
# provision-report PHASE [MESSAGE]: tells the head where this boot stands. Silent whatever happens. Callers run it
# in the background; it gives up after REPORT_SECONDS (10).
exec 2>/dev/null
if [[ -z ${PROVISION_TOKEN-} ]]; then
    [[ -r ${PROVISION:=/provision}/boot.env ]] || exit 0
    . "$PROVISION/boot.env"
fi
[[ $PROVISION_URL =~ ^http://([^/:]+)(:([0-9]+))?(/.*)?$ ]] || exit 0
host=${BASH_REMATCH[1]} port=${BASH_REMATCH[3]:-80} path=${BASH_REMATCH[4]%/}/phase

json() { # the text as a JSON string
    local s=$1 LC_ALL=C
    s=${s//\\/\\\\} s=${s//\"/\\\"} s=${s//$'\n'/\\n} s=${s//$'\t'/\\t}
    printf '"%s"' "${s//[[:cntrl:]]/}"
}

read -r uptime _ </proc/uptime
body="{\"phase\":$(json "$1"),\"message\":$(json "${2-}"),\"uptimeSeconds\":$uptime}"
length=$(LC_ALL=C; echo "${#body}")

post() {
    exec 3<>"/dev/tcp/$host/$port" || exit 1
    printf '%s\r\n' "POST $path HTTP/1.1" "Host: $host:$port" "Authorization: Bearer $PROVISION_TOKEN" \
        "Content-Type: application/json" "Content-Length: $length" "Connection: close" "" >&3
    printf '%s' "$body" >&3
    read -r _ <&3 # the status line: the head has it
    while IFS= read -r line <&3 && line=${line%$'\r'} && [[ -n $line ]]; do
        [[ ${line,,} == date:* ]] && head_time=$(date -d "${line#*:}" +%s) && keep_time "$head_time"
    done
}

# A node's clock may have stopped with its battery, and not every cluster has NTP. The head's time is accurate to the second, and dates what is in /shared.
keep_time() { # SECONDS since 1970
    local behind=$(($1 - EPOCHSECONDS))
    ((behind > 5 || behind < -5)) && date -s "@$1" >/dev/null
}

post &
worker=$!
(sleep "${REPORT_SECONDS:-10}"; kill "$worker") &
timer=$!
wait "$worker"
kill "$timer"
exit 0
