#!/bin/bash
# Sends requests to the head (common/contract.ts). Scripts source this file, and set PROVISION_URL, PROVISION_TOKEN and
# PROVISION_AUTHORITY, which names the certificate of the cluster's authority (common/head-tls.ts).
# The public part of the overlay replaces the initrd's copy of this file, so it must work with the scripts and programs of stored images.

# The last command of a pipeline sets variables of the caller.
shopt -s lastpipe

# Prints its argument as a JSON string.
json() {
    local s=$1 LC_ALL=C
    s=${s//\\/\\\\} s=${s//\"/\\\"} s=${s//$'\n'/\\n} s=${s//$'\t'/\\t}
    printf '"%s"' "${s//[[:cntrl:]]/}"
}

# phase_report PHASE MESSAGE: prints a PhaseReport.
phase_report() {
    local uptime _
    read -r uptime _ </proc/uptime
    printf '{"phase":%s,"message":%s,"uptimeSeconds":%s}' "$(json "$1")" "$(json "$2")" "$uptime"
}

# head_request PATH JSON FILE: posts JSON below the node's URL, and writes the body of the response to FILE. Sets $status, which is
# empty unless a complete response has arrived within REQUEST_SECONDS (60).
head_request() {
    local host port path LC_ALL=C
    status=
    [[ $PROVISION_URL =~ ^http://([^/:]+)(:([0-9]+))?(/.*)?$ ]] || return 0
    host=${BASH_REMATCH[1]} port=${BASH_REMATCH[3]:-80} path=${BASH_REMATCH[4]%/}$1
    {
        printf '%s\r\n' "POST $path HTTP/1.1" "Host: $host:$port" "Authorization: Bearer $PROVISION_TOKEN" \
            "Content-Type: application/json" "Content-Length: ${#2}" "Connection: close" ""
        printf '%s' "$2"
    } | head_connection "$host" "$port" | head_response "$3"
}

# head_connection HOST PORT: sends standard input to the head, and prints what comes back.
head_connection() {
    local name=head.provision.invalid seconds=${REQUEST_SECONDS:-60} bind=()
    # The head gives a node's secrets only to a source port that no other user than root can bind.
    ((EUID != 0)) || bind=(-bind "0.0.0.0:$(privileged_port)")
    # openssl sends nothing until it has verified the head. It ignores dates, because the node's clock may be wrong.
    OPENSSL_CONF=/dev/null exec timeout "$seconds" openssl s_client -quiet -verify_quiet -nocommands -tls1_3 -groups X25519 \
        -proxy "$1:$2" -connect "$name:443" "${bind[@]}" \
        -CAfile "$PROVISION_AUTHORITY" -no-CApath -verify 8 -verify_return_error -verify_hostname "$name" -no_check_time
}

# Prints a port that no socket has, not even in TIME_WAIT. NFS uses the same range, which avoids the ports that a BMC takes from a shared NIC.
privileged_port() {
    local sockets port hex tries=20
    sockets=$(</proc/net/tcp)
    while port=$((665 + RANDOM % 359)) && printf -v hex %04X "$port" && [[ $sockets == *":$hex "* ]] && ((tries-- > 0)); do :; done
    echo "$port"
}

# head_response FILE: reads a response from standard input.
head_response() {
    local code line length=0 _
    read -r _ code _ || return 0
    while IFS= read -r line && line=${line%$'\r'} && [[ -n $line ]]; do
        case ${line,,} in
            content-length:*) length=${line#*: } ;;
            date:*) keep_time "${line#*:}" ;;
        esac
    done
    if [[ $1 != /dev/null ]]; then
        cat >"$1" && [[ $(stat -c %s "$1") == "$length" ]] || return 0
    fi
    status=$code
}

# A node's clock may have stopped with its battery, and not every cluster has NTP. The head's time is accurate to the second, and is the
# time of the files in /shared.
keep_time() { # HTTP-DATE
    local seconds
    seconds=$(date -d "$1" +%s) || return 0
    ((seconds - EPOCHSECONDS <= 5 && EPOCHSECONDS - seconds <= 5)) || date -s "@$seconds" >/dev/null
}
