# AlmaLinux 10 for amd64 and arm64. On amd64 it needs an x86-64-v3 CPU, in the head too. docs/images.md says what has been tested.
from: docker://docker.io/library/almalinux:10
packages:
  - kernel-core
  - kernel-modules-core
  - kernel-modules # more NIC drivers, and InfiniBand
  - kernel-modules-extra
  - kmod
  - linux-firmware
  - systemd
  - systemd-udev
  - systemd-pam # sessions and limits for SSH logins
  - dbus
  - NetworkManager
  - chrony
  - openssh-server
  - openssh-clients
  - openssh-keysign # SSH between nodes without a key
  - nfs-utils
  - libstdc++ # Node 26
  - findutils
  - hostname
  - procps-ng
  - util-linux # sfdisk
  - iproute
  - iputils
  - pciutils
  - ethtool
  - mdadm
  - smartmontools
  - e2fsprogs
  - xfsprogs
  - make # mpmake
packagesByArchitecture:
  amd64: [microcode_ctl, amd-ucode-firmware]
