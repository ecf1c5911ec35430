#!/bin/sh
# A node has many network cards and only one of them booted it, named by BOOTIF=01-aa-bb-cc-dd-ee-ff (the PXELINUX convention, which iPXE
# scripts follow). Up comes the link that this port is a part of by the node's description, else the port alone; the others are left
# alone. systemd-network-generator of systemd 257 does not know BOOTIF. The files lie in /run, so systemd-networkd of the real
# root finds the very same configuration and keeps the address.
command -v getarg >/dev/null || . /lib/dracut-lib.sh
. /usr/lib/provision-lib.sh

if [ -z "$(getarg ip=)" ] && _bootif=$(provision_boot_mac); then
    if [ ! -e /provision/network/plan ] || ! /usr/bin/provision-describe-network "$_bootif"; then
        provision_boot_port_alone "$_bootif"
    fi
    rm -f "$systemdnetworkconfdir"/zzzz-dracut-default.network /etc/systemd/network/zzzz-dracut-default.network
fi
unset _bootif
