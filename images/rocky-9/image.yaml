# Rocky Linux 9 for amd64 and arm64. docs/images.md says what has been tested.
from: docker://docker.io/rockylinux/rockylinux:9
packages:
  - kernel-core
  - kernel-modules-core
  - kernel-modules # more NIC drivers, and InfiniBand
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
  amd64: [microcode_ctl] # for Intel; linux-firmware has AMD's microcode
