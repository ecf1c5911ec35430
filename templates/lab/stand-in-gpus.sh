#!/bin/sh
# Usage: stand-in-gpus.sh COUNT
#
# Gives this machine COUNT stand-in NVIDIA GPUs until it reboots; a lower COUNT removes the last ones. They consist of the files that
# the PCI core and NVIDIA's driver create, so the agent and Slurm treat them as real. Run it as root in a lab machine or in a private
# mount namespace with its own /dev, because it mounts over two directories of /sys and /proc.
set -eu
count=$1
devices=/sys/bus/pci/devices
store=/run/stand-in-gpus

if [ ! -d "$store" ]; then
  mkdir -p "$store/devices" "$store/driver/nvidia/gpus" "$store/functions"
  for device in "$devices"/*; do
    if [ -e "$device" ]; then ln -s "$(readlink -f "$device")" "$store/devices/"; fi
  done
  mount --bind "$store/devices" "$devices"
  mount --bind "$store/driver" /proc/driver
fi

for index in 0 1 2 3 4 5 6 7; do
  address=0000:e$index:00.0
  function=$store/functions/$address
  information=$store/driver/nvidia/gpus/$address
  if [ "$index" -ge "$count" ]; then
    rm -rf "$store/devices/$address" "$function" "$information" "/dev/nvidia$index"
    continue
  fi
  mkdir -p "$function" "$information"
  echo 0x10de >"$function/vendor"
  echo 0x20b0 >"$function/device"
  echo 0x030200 >"$function/class"
  ln -sfn /sys/bus/pci/drivers/nvidia "$function/driver"
  printf 'Model: \t\t NVIDIA A100-SXM4-40GB\nBus Location: \t %s\nDevice Minor: \t %s\nGPU Excluded:\t No\n' \
    "$address" "$index" >"$information/information"
  # The numbers are those of unused virtual consoles, so that a job can open the file unless its cgroup forbids it.
  [ -e "/dev/nvidia$index" ] || mknod -m 666 "/dev/nvidia$index" c 4 $((40 + index))
  [ -e "$store/devices/$address" ] || ln -s "$function" "$store/devices/$address"
done

# The agent lists the PCI devices again when the kernel's count of device events changes. A namespace has a file in its place.
events=/sys/kernel/uevent_seqnum
if grep -q " $events " /proc/self/mounts; then
  echo $(($(cat "$events") + 1)) >"$events"
else
  echo change >/sys/class/mem/null/uevent
fi
