#!/bin/sh
# This is process 1 of the guest in bond-guard.full.test.ts. Each scenario builds two switches, a head and two nodes in network namespaces.
# The members m0 and m1 of a node's bond are on switch 1, and m2 is on switch 2. The driver alone would alternate between m0 and m1.
# The head is 10.0.0.1, and the second target never replies.
/bin/busybox --install -s /bin
export PATH=/bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
for module in /modules/*; do insmod "$module"; done

ip() { /usr/bin/ip "$@"; }
tc() { /usr/sbin/tc -n net "$@"; }
mac_of() { ip netns exec "$1" cat "/sys/class/net/$1/address"; }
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

# Drops and counts the matching ARP frames at a switch port.
drop() { # PORT DIRECTION MATCH...
    port=$1 direction=$2
    shift 2
    tc qdisc replace dev "$port" clsact
    tc filter add dev "$port" "$direction" protocol all u32 match u32 0x00010800 0xffffffff at 0 match "$@" action drop
}
dropped() { tc -s filter show dev "$1" "$2" | awk '$1 == "Sent" { print $4 }'; }

# A veth device has no driver in sysfs, so the guard gets a directory in which the members have one.
guard_on_x710() { # NAME
    mkdir -p "/nics/$1"
    ln -sfn "/sys/devices/virtual/net/$1" "/nics/$1/$1"
    for at in 0 1 2; do
        mkdir -p "/nics/$1/m$at/device"
        printf 'DRIVER=i40e\nPCI_CLASS=20000\n' >"/nics/$1/m$at/device/uevent"
        ln -sfn "/sys/devices/virtual/net/m$at/bonding_slave" "/nics/$1/m$at/bonding_slave"
        drop "$1$at" egress ether src "$(mac_of "$1")"
    done
    ip netns exec "$1" sh -c "mount --bind /nics/$1 /sys/class/net && /mexec --bond-guard $1 all 10.0.0.1/0 $keep"
}
guard() { ip netns exec "$1" /mexec --bond-guard "$1" all "10.0.0.2/$vlan" "10.0.0.1/$vlan"; }
start_guard=guard validation=all keep=''

node() { # NAME HOST OPTIONS
    {
        echo "link add name $1 up type bond mode active-backup arp_interval 500 arp_ip_target 10.0.0.1,10.0.0.2 $3"
        for at in 0 1 2; do echo "link add m$at master $1 type veth peer name $1$at netns net"; done
        echo "link set dev $1 type bond primary m0"
    } | ip -n "$1" -batch -
    for at in 0 1 2; do echo "link set $1$at master switch$((at / 2 + 1)) up"; done | ip -n net -batch -
    address "$1" "$1" "$2"
    "$start_guard" "$1"
}

cable() { # VLAN OPTIONS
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
}

build() { # VLAN OPTIONS
    cable "$@"
    await option_is arp_validate "$validation"
    await option_is active_slave m0
}

expect_failover() {
    await option_is active_slave m2
    await option_is arp_validate "$validation"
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
    /usr/sbin/bridge -n net fdb replace "$(mac_of a)" dev a2 master static sticky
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

# RFC 5227 calls a request from 0.0.0.0 a conflict. A standby that sends on the active member's segment diverts the bond's traffic.
head_away() {
    build 0 ''
    drop cable egress u16 0 0xffff at 14 match u16 0 0xffff at 16
    ip -n head address flush dev eth0
    await option_is arp_validate none
    sleep 3
    drop a2 ingress u32 0 0
    sleep 10
    echo "conflicts: $(dropped cable egress), requests of a standby: $(dropped a2 ingress)"
    [ "$(dropped a2 ingress)" -lt 10 ]
    tc qdisc delete dev a2 clsact
    address head eth0 1
    await option_is arp_validate all
    lost_uplink
    [ "$(dropped cable egress)" = 0 ]
    ip -n head neighbour show 10.0.0.11 | grep "$(mac_of a)"
}

# Like a router, this head answers only senders in its subnet.
never_replied() {
    start_guard=true
    cable 7 ''
    ip netns exec head sysctl -qw net.ipv4.conf.all.rp_filter=1
    ip -n net link set uplink1 nomaster
    await option_is active_slave m0
    guard a
    expect_failover
}

returns_elsewhere() {
    build 0 ''
    for port in cable uplink1; do ip -n net link set "$port" nomaster; done
    await option_is arp_validate none
    sleep 3
    ip -n head link set eth0 address 02:00:00:00:00:02
    ip -n net link set cable master core
    expect_failover
}

one_way() { # DIRECTION
    build 0 ''
    drop uplink1 "$1" u32 0 0
    expect_failover
}
no_frames_in() { one_way egress; }
no_frames_out() { one_way ingress; }

has_all_members() { ! ip netns exec a grep -q 'Status: down' /proc/net/bonding/a; }

x710() {
    start_guard=guard_on_x710 validation=active
    build 0 ''
    option_is primary_reselect failure
    sleep 3
    await has_all_members
    ip -n net link set uplink1 nomaster
    expect_failover
}

x710_explicit() {
    start_guard=guard_on_x710 validation=active keep=keep=primary_reselect
    build 0 ''
    option_is primary_reselect always
    keep=keep=arp_validate
    kill "$(cat /run/provision/bond-guard.a)"
    rm /run/provision/bond-guard.a
    guard_on_x710 a
    await option_is arp_validate all
}

# The kernel passes the words after `--` on its command line.
for scenario; do
    (
        set -e
        $scenario
    )
    echo "scenario $scenario: status $?"
    cat /run/provision/bond-guard.* | xargs kill
    ip -all netns delete
done
poweroff -f
