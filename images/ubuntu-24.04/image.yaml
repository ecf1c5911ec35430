# Ubuntu 24.04 for amd64 and arm64. docs/images.md says what has been tested.
from: docker://docker.io/library/ubuntu:24.04
packages:
  - linux-image-generic # depends on linux-modules-extra, which has many NIC drivers
  - kmod
  - linux-firmware
  - systemd # includes systemd-networkd
  - systemd-sysv
  - chrony
  - libpam-systemd # sessions and limits for SSH logins
  - udev
  - dbus
  - openssh-server
  - nfs-common
  - netbase
  - ca-certificates
  - iproute2
  - iputils-ping
  - pciutils
  - ethtool
  - mdadm
  - smartmontools
  - fdisk # sfdisk
  - e2fsprogs
  - make # mpmake
packagesByArchitecture:
  amd64: [amd64-microcode, intel-microcode]
