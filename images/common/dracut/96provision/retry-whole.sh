#!/bin/sh
# provision-retry-whole WHAT: reboots, because this small initrd lacks WHAT for the machine's hardware. The head needs no message: it sends
# the whole initrd after a boot that did not come up. modprobe runs this script in place of each driver that the head has left out
# (server/nodes/image/initrd/small-initrd.ts).
PROC=${PROC:-/proc}

# Once the network is up, the boot can do without the driver, and the image's system will load it.
[ ! -e "${RUN:-/run}/provision-online" ] || exit 1

# The kernel prints a message of this level to all consoles before the write returns.
echo "<2>provision: the hardware has changed, and this initrd has no $1; rebooting to get the whole initrd" >"${KMSG:-/dev/kmsg}"
# udev's sandbox forbids the system call that `reboot` uses.
reboot -f 2>/dev/null || echo b >"$PROC/sysrq-trigger"
