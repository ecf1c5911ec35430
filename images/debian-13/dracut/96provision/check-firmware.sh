#!/bin/bash
# check-firmware.sh TREE fail|warn [REQUIRED-MODULE...]: compares the NIC drivers in an initrd's tree with the firmware files that each one
# declares. Runs when the initrd is built.
#
#   fail   a required module that lacks a file is an error; any other such module is removed from the tree
#   warn   prints a warning for each required module that lacks a file, and changes nothing
set -uo pipefail
tree=$1 mode=$2
required=" ${*:3} "
status=0

has_firmware() { # NAME, which may contain wildcards
    local file
    for file in "$tree"/{usr/,}lib/firmware/{,updates/,*/}$1{,.xz,.zst}; do
        [[ -e $file ]] && return 0
    done
    return 1
}

while IFS= read -r module; do
    name=${module##*/} name=${name%%.ko*} missing=()
    declared=$(modinfo --field firmware "$module") || exit 1
    while IFS= read -r file; do
        [[ -z $file ]] || has_firmware "$file" || missing+=("$file")
    done <<<"$declared"
    ((${#missing[@]} > 0)) || continue
    if [[ ${required//-/_} != *" ${name//-/_} "* ]]; then
        [[ $mode == fail ]] || continue
        echo "I: NIC driver $name is left out of the initrd because its firmware is not installed"
        rm "$module"
    elif [[ $mode == fail ]]; then
        echo "E: NIC driver $name lacks firmware: ${missing[*]}"
        status=1
    else
        echo "W: NIC driver $name lacks firmware: ${missing[*]}"
    fi
done < <(find "$tree" -path '*/drivers/net/*' -name '*.ko*' | sort)
exit $status
