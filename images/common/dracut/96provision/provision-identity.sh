#!/bin/bash
# Proves to the head that this machine has the node's TPM (server/nodes/tpm). fetch-overlay.sh sources this file after provision-head.sh, and
# calls identity_claim in a subshell. /provision/tpm.env sets PROVISION_TPM (never, optional or required) and PROVISION_TPM_KEYS.

tpm_device=${TPM_DEVICE:-/dev/tpmrm0}
# All TPM commands of a boot share this limit. Some chips need a minute to derive an RSA key.
tpm_limit=${TPM_SECONDS:-120}

# Prints the ticket for the overlay request as a JSON string (server/nodes/tpm/ticket.ts). The head decides whether a machine without a usable
# TPM may boot. Fails, with the reason on standard error, if the head has not accepted the TPM in time. After status 75, the head was
# unavailable, and the caller may try again.
identity_claim() {
    local PROVISION_TPM=optional PROVISION_TPM_KEYS='ecc rsa' tpm_left=$((tpm_limit * 100)) ticket problem outcome
    # shellcheck source=/dev/null
    [[ ! -e $PROVISION/tpm.env ]] || . "$PROVISION/tpm.env"
    if [[ $PROVISION_TPM == never ]] || ! tpm_appears; then
        json none
        return
    fi
    mkdir -p -m 0700 "$PROVISION/tpm" && cd "$PROVISION/tpm" || return
    tpm_prove
    outcome=$?
    # The firmware, or the system before kexec, may have left the TPM without free memory.
    if ((outcome == 1)) && [[ $problem == *'(0x90'[1235]')'* ]]; then
        tpm_free_memory
        tpm_prove
        outcome=$?
    fi
    local reason=$problem
    # Nothing after the initrd may open a challenge, so the PCR is extended after a failure too. pcrevent extends every bank.
    echo provision >event
    if ((outcome != 75)) && ! tpm pcrevent 15 event && ((outcome == 0)); then
        outcome=1 reason=$problem
    fi
    # The TPM has room for few sessions, and kexec does not free them.
    tpm flushcontext --saved-session
    cd / && rm -rf "$PROVISION/tpm"
    case $outcome in
        0) json "proof $ticket" ;;
        1) json "failed $reason" ;;
        *) echo "$reason" >&2 && return "$outcome" ;;
    esac
}

# The resource manager hides the objects of other programs, so this uses the chip's own device.
tpm_free_memory() {
    local tpm_device=${tpm_device/tpmrm/tpm} kind
    for kind in transient-object loaded-session saved-session; do tpm flushcontext "--$kind"; done
}

# The kernel creates this device only for a TPM 2.0. A driver that is a module may still be loading.
tpm_appears() {
    local tries=0
    [[ $PROVISION_TPM != required ]] || tries=$((${TPM_DEVICE_SECONDS:-10} * 2))
    until [[ -e $tpm_device ]]; do
        ((tries-- > 0)) || return 1
        sleep 0.5
    done
}

# Sets $ticket. Otherwise it sets $problem, and returns 1 if the TPM is unusable, 2 if the boot must end, or 75 if the head
# is unavailable.
tpm_prove() {
    local bank pcr fingerprint state credential proof
    tpm_read_pcr && tpm_create_endorsement_key && tpm_start_gate_session && tpm_create_gate || return 1
    tpm_request_challenge || return
    read -r fingerprint state credential <response
    base64 --decode <<<"$credential" >credential
    tpm_activate || return 1
    proof=$(<output)
    ticket="$fingerprint $state ${proof#certinfodata:}"
}

# Sets $bank to the first active bank, and $pcr to its algorithm number and its value of PCR 15. Some firmware activates only SHA-1.
tpm_read_pcr() {
    local each
    for each in sha256:000b sha384:000c sha512:000d sha1:0004; do
        bank=${each%:*}
        if tpm pcrread "$bank:15"; then
            [[ $(<output) =~ 15\ *:\ 0x([[:xdigit:]]+) ]] && pcr=${each#*:}${BASH_REMATCH[1]} && return 0
            problem="it has no active PCR bank; enable SHA-256 in the firmware setup"
        fi
        ((tpm_left > 0)) || break
    done
    return 1
}

# Derives the standard key, so it does not matter what is stored in the TPM. ECC comes first, because RSA is much slower.
tpm_create_endorsement_key() {
    local algorithm
    for algorithm in $PROVISION_TPM_KEYS; do
        tpm createek --key-algorithm "$algorithm" --ek-context endorsement.context --public endorsement.public && return 0
    done
    return 1
}

tpm_start_gate_session() {
    tpm startauthsession --policy-session --session gate.session \
        && tpm policypcr --session gate.session --pcr-list "$bank:15" \
        && tpm policycommandcode --session gate.session --policy gate.policy TPM2_CC_ActivateCredential
}

# The head seals its challenge to the name of this key, which includes the policy. The null hierarchy needs no password.
tpm_create_gate() {
    tpm createprimary --hierarchy n --key-algorithm hmac --policy gate.policy --key-context gate.context --output gate.public \
        --attributes 'fixedtpm|fixedparent|sensitivedataorigin|adminwithpolicy|noda|sign'
}

# Opens the challenge. The TPM rejects a session if any PCR has changed since policypcr (0x128), as it does when IMA measures a file.
tpm_activate() {
    local tries=4
    tpm startauthsession --policy-session --session endorsement.session \
        && tpm policysecret --session endorsement.session --object-context e || return 1
    until tpm activatecredential --credentialedkey-context gate.context --credentialedkey-auth session:gate.session \
        --credentialkey-context endorsement.context --credentialkey-auth session:endorsement.session \
        --credential-blob credential --certinfo-data secret; do
        [[ $problem == *'(0x128)'* ]] && ((tries-- > 0)) && tpm_start_gate_session || return 1
    done
}

# Writes the head's challenge to the file `response`. Status 409 means that an administrator can still accept this TPM.
tpm_request_challenge() {
    local evidence escapes at now started patience outcome status shown
    for ((at = 0; at < ${#pcr}; at += 2)); do escapes+="\\x${pcr:at:2}"; done
    evidence=$({ cat endorsement.public gate.public && printf '%b' "$escapes"; } | base64 --wrap 0)
    tpm_clock started
    while :; do
        head_request /tpm-challenge "{\"evidence\":\"$evidence\"}" response 2>/dev/null
        problem="no complete response from the head over TLS"
        [[ -z $status ]] || problem="the head returned HTTP status $status"
        [[ -n $status && $(<response) =~ \"message\":\"([^\"]*)\" ]] && problem=${BASH_REMATCH[1]}
        case $status in
            200) return 0 ;;
            400) problem="the head rejects it (${problem#this machine })" && return 1 ;;
            409) patience=${APPROVAL_SECONDS:-600} outcome=2 ;;
            '' | 5??) patience=${PATIENCE_SECONDS:-300} outcome=75 ;;
            *) return 2 ;;
        esac
        tpm_clock now
        ((now - started < patience * 100)) || return "$outcome"
        [[ $problem == "${shown-}" ]] || echo "provision: waiting: $problem" >>"${CONSOLE:-/dev/console}"
        shown=$problem
        if [[ $status == 409 ]]; then sleep "${APPROVAL_POLL_SECONDS:-10}"; else sleep 1; fi
    done
}

# tpm COMMAND ARGUMENT...: runs a command of tpm2-tools, with its standard output in the file `output`. After a failure it sets $problem.
tpm() {
    local pipe pid code started now
    problem="it did not respond within $tpm_limit s"
    ((tpm_left > 0)) || return 1
    tpm_clock started
    # A process that waits for the chip cannot be killed, so timeout(1) would hang with it. This shell only waits for a line.
    exec {pipe}< <(
        LD_LIBRARY_PATH=/usr/lib/provision/tpm TPM2TOOLS_TCTI=device:$tpm_device OPENSSL_CONF=/dev/null tpm2 "$@" >output 2>errors &
        echo $!
        wait $!
        echo $?
    )
    read -r -u "$pipe" pid
    read -r -u "$pipe" -t $((tpm_left / 100 + 1)) code
    exec {pipe}<&-
    if [[ -z $code ]]; then
        kill -KILL "$pid"
        tpm_left=0
        return 1
    fi
    tpm_clock now
    ((tpm_left -= now - started))
    [[ $code == 0 ]] && return 0
    problem=$(tpm_explain "$1")
    return 1
}

# Prints the cause of a command's failure. The numbers are response codes of the TPM 2.0 Library specification, part 2.
tpm_explain() {
    local errors
    errors=$(<errors)
    case ${errors,,} in
        *'(0x9a2)'* | *'(0x98e)'*) echo "its endorsement hierarchy has a password; clear the TPM in the firmware setup" ;;
        *'(0x185)'*) echo "its endorsement hierarchy is disabled; enable it in the firmware setup" ;;
        *'(0x921)'*) echo "it is locked after failed authorizations; wait, or clear the TPM in the firmware setup" ;;
        # A TPM also returns this code if it cannot decrypt a challenge with its RSA key.
        *'activatecredential(0x101)'*) echo "it cannot open the head's challenge; clear the TPM in the firmware setup" ;;
        *'(0x101)'*) echo "it is in failure mode; switch the machine off and on" ;;
        *)
            errors=${errors#*ERROR: }
            echo "tpm2_$1 failed: ${errors%%$'\n'*}"
            ;;
    esac
}

# Sets a variable to the uptime in hundredths of a second. The time of day is not used, because a response of the head may set it.
tpm_clock() {
    local uptime _
    read -r uptime _ </proc/uptime
    printf -v "$1" %d $((10#${uptime/./}))
}
