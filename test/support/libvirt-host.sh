#!/bin/bash
# libvirt-host.sh DIRECTORY with-daemon|without-daemon
# The first process of new network, mount and process namespaces. Gives libvirt private directories below DIRECTORY,
# prints "ready", and runs until its standard input closes.
set -euo pipefail
directory=$1

mkdir -p "$directory"/{etc,etc-work}
mount -t overlay -o "lowerdir=/etc,upperdir=$directory/etc,workdir=$directory/etc-work" overlay /etc
mount -t sysfs sysfs /sys
mount -t tmpfs -o mode=0755 run /run
for kind in lib log cache; do
  mkdir -p "$directory/$kind" "/var/$kind/libvirt"
  mount --bind "$directory/$kind" "/var/$kind/libvirt"
done
mkdir -p /etc/libvirt
mount -t tmpfs -o mode=0755 libvirt /etc/libvirt
ip link set lo up

if [ "$2" = with-daemon ]; then
  # libvirtd exits without this user, although QEMU runs as root here.
  getent passwd libvirt-qemu >/dev/null || useradd --system --user-group --no-log-init libvirt-qemu
  cat >/etc/libvirt/qemu.conf <<'CONF'
user = "root"
group = "root"
security_driver = "none"
dynamic_ownership = 0
remember_owner = 0
cgroup_controllers = []
namespaces = []
CONF
  printf 'auth_unix_%s = "none"\n' rw ro >/etc/libvirt/libvirtd.conf
  virtlogd >"$directory/virtlogd.log" 2>&1 &
  libvirtd >"$directory/libvirtd.log" 2>&1 &
  daemon=$!
  until [ -S /run/libvirt/libvirt-sock ]; do
    kill -0 $daemon
    sleep 0.1
  done
fi
echo ready
# bash, unlike cat, reaps the orphaned processes of the namespace while it waits.
cat >/dev/null
