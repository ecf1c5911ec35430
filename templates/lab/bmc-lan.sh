#!/bin/sh
# The NIC of a lab machine's BMC. OpenIPMI's simulator runs this as its lan_config_program, in the BMC's network namespace:
#
#   bmc-lan.sh DIRECTORY get NAME...  |  set NAME VALUE...  |  check NAME VALUE...
#
# DIRECTORY has one file for each value that was set. The BMC has no DHCP client, so it has no address until it is given a static one.
set -eu
cd "$1"
action=$2
shift 2

value() {
    if [ -e "$1" ]; then
        cat "$1"
        return
    fi
    case $1 in
        ip_addr_src) echo dhcp ;;
        mac_addr) ip -brief link show lan0 | awk '{ print $3 }' ;;
        *_mac_addr) echo 00:00:00:00:00:00 ;;
        *) echo 0.0.0.0 ;;
    esac
}

case $action in
    get) for name; do echo "$name:$(value "$name")"; done ;;
    set)
        while [ $# -ge 2 ]; do
            echo "$2" >"$1"
            shift 2
        done
        ip -4 address flush dev lan0
        [ "$(value ip_addr_src)" = static ] && [ "$(value ip_addr)" != 0.0.0.0 ] || exit 0
        ip address add "$(value ip_addr)/$(value subnet_mask)" dev lan0
        [ "$(value default_gw_ip_addr)" = 0.0.0.0 ] || ip route replace default via "$(value default_gw_ip_addr)" dev lan0 onlink
        ;;
esac
