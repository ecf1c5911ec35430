#!/bin/bash
# Sends requests to the head (common/contract.ts). Scripts source this file, and set PROVISION_URL and PROVISION_TOKEN. If
# PROVISION_AUTHORITY names the certificate of the cluster's authority, requests use TLS (common/head-tls.ts).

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
    local name=head.provision.invalid seconds=${REQUEST_SECONDS:-60}
    if [[ -z ${PROVISION_AUTHORITY-} ]]; then
        # shellcheck disable=SC2016
        exec timeout "$seconds" bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && exec cat <&3' "$1" "$2"
    fi
    # openssl sends nothing until it has verified the head. It ignores dates, because the node's clock may be wrong.
    OPENSSL_CONF=/dev/null exec timeout "$seconds" openssl s_client -quiet -verify_quiet -nocommands -tls1_3 -groups X25519 \
        -proxy "$1:$2" -connect "$name:443" \
        -CAfile "$PROVISION_AUTHORITY" -no-CApath -verify 8 -verify_return_error -verify_hostname "$name" -no_check_time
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
