#!/bin/sh
# This is process 1 of the guest in bond-guard.full.test.ts. Each scenario builds two switches, a head and two nodes in network namespaces.
# The members m0 and m1 of a node's bond are on switch 1, and m2 is on switch 2. The driver alone would alternate between m0 and m1.
/bin/busybox --install -s /bin
export PATH=/bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
for module in /modules/*; do insmod "$module"; done

ip() { /usr/bin/ip "$@"; }
option_is() { ip netns exec a grep -q "^$2" "/sys/class/net/a/bonding/$1"; }
reaches() { ip netns exec a ping -c 1 -W 1 "10.0.0.$1" >/dev/null; }
await() {
    for _ in $(seq 60); do
        "$@" && return
        sleep 0.25
    done
    echo "gave up: $*"
    ip netns exec a cat /proc/net/bonding/a
    return 1
}

address() { # NAMESPACE DEVICE HOST
    if [ "$vlan" = 0 ]; then
        ip -n "$1" address add "10.0.0.$3/24" dev "$2"
    else
        ip -n "$1" link add link "$2" name tagged up type vlan id "$vlan"
        ip -n "$1" address add "10.0.0.$3/24" dev tagged
    fi
}

node() { # NAME HOST OPTIONS
    {
        echo "link add name $1 up type bond mode active-backup arp_interval 500 arp_ip_target 10.0.0.1 $3"
        for at in 0 1 2; do echo "link add m$at master $1 type veth peer name $1$at netns net"; done
        echo "link set dev $1 type bond primary m0"
    } | ip -n "$1" -batch -
    for at in 0 1 2; do echo "link set $1$at master switch$((at / 2 + 1)) up"; done | ip -n net -batch -
    address "$1" "$1" "$2"
    ip netns exec "$1" /mexec --bond-guard "$1" all "10.0.0.1/$vlan"
}

build() { # VLAN OPTIONS
    vlan=$1
    for name in net head a b; do ip netns add $name; done
    {
        echo "link add core up type bridge"
        echo "link add cable master core up type veth peer name eth0 netns head"
        for at in 1 2; do
            echo "link add switch$at up type bridge"
            echo "link add uplink$at master core up type veth peer name port$at"
            echo "link set port$at master switch$at up"
        done
    } | ip -n net -batch -
    ip -n head link set eth0 up
    address head eth0 1
    node a 11 "$2"
    node b 12 "$2"
    await option_is arp_validate all
    await option_is active_slave m0
}

expect_failover() {
    await option_is active_slave m2
    await option_is arp_validate all
    await reaches 1
}

lost_uplink() {
    ip -n net link set uplink1 nomaster
    expect_failover
    ip -n net link set uplink1 master core
    await option_is active_slave m0
}

vlan() { build 7 ''; lost_uplink; }
mac_active() { build 0 'fail_over_mac active'; lost_uplink; }
mac_follow() { build 0 'fail_over_mac follow'; lost_uplink; }

# The bridge takes the active member's frames before a socket for ARP would receive them.
bridged() {
    build 0 ''
    ip -n a address flush dev a
    ip -n a link add name above up type bridge
    ip -n a link set dev a master above
    address a above 11
    lost_uplink
}

rejoined_member() {
    build 0 ''
    ip -n a link set m2 nomaster
    sleep 1
    ip -n a link set m2 master a
    lost_uplink
}

# Switch 2 delivers only frames for the bond's own MAC address.
port_security() {
    build 0 ''
    ip -n net link set a2 type bridge_slave learning off flood off fdb_flush
    /usr/sbin/bridge -n net fdb replace "$(ip netns exec a cat /sys/class/net/a/address)" dev a2 master static sticky
    ip -n net link set uplink1 nomaster
    expect_failover
}

# Switch 1 loses power, and the head was connected only to it. Each node has one member left.
last_member() {
    build 0 ''
    for port in cable a0 a1 b0 b1; do echo "link set $port down"; done | ip -n net -batch -
    sleep 5
    await option_is active_slave m2
    await reaches 12
    ip -n net link set cable up
    expect_failover
}

for scenario in vlan mac_active mac_follow bridged rejoined_member port_security last_member; do
    (
        set -e
        $scenario
    )
    echo "scenario $scenario: status $?"
    cat /run/provision/bond-guard.* | xargs kill
    ip -all netns delete
done
poweroff -f
