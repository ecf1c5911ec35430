# The Debian 13 node image. server/nodes/image reads this file and runs mmdebstrap; customize.sh builds the common initrd.
name: debian-13
suite: trixie
components: [main, non-free-firmware]
architectures: [amd64, arm64]

# Upper limit for file timestamps (2026-01-01), so that the same packages produce an identical image.
sourceDateEpoch: 1767225600

# Only `Essential: yes` packages and those listed here are installed, with dependencies but without recommended packages.
variant: essential
packages:
  - systemd
  - systemd-sysv
  - chrony # follows the head's clock closely enough for make; a head without chronyd also runs this one
  - udev
  - dbus
  - kmod
  - dracut
  - dracut-network
  - dmsetup # sets up dm-verity in the initrd
  - openssl # TLS to the head, in the initrd and for the journal
  - nfs-common
  - nfs-kernel-server # installed, not enabled
  - tpm2-tools # proves the node's identity in the initrd
  - openssh-server
  - login # console login; root has no password, so console access must be enabled on the head
  - iproute2
  - iputils-ping
  - linux-sysctl-defaults # lets users run ping
  - libbpf1 # systemd's BPF sandboxing; see provision.hide_libbpf
  - libatomic1 # Node 26
  - libstdc++6 # Node 26
  - pciutils
  - ethtool
  - mdadm # RAID arrays on local disks; see provision-storage.service
  - smartmontools # the agent runs smartctl; smartd is not enabled
  - fdisk # sfdisk
  - e2fsprogs # for XFS, add xfsprogs; it is omitted because it pulls in Python and ICU (40 MB)
  - zstd # compresses the initrd
  - make # mpmake
  - apt # installs the packages of derived images, and in shell-image
  # NIC firmware. The build fails if a driver in dracut.drivers lacks a file that it can request.
  - firmware-bnx2
  - firmware-bnx2x
  - firmware-intel-misc # e100, ice
  - firmware-misc-nonfree # tg3, cxgb3, cxgb4
  - firmware-myricom
  - firmware-netxen # netxen_nic, qlcnic
  - firmware-qlogic # qed, bna
  - firmware-realtek
packagesByArchitecture:
  # The microcode is loaded from the initrd. Intel's is a third of its size; remove it if no node has an Intel CPU.
  amd64: [linux-image-amd64, amd64-microcode, intel-microcode]
  arm64: [linux-image-arm64]

dpkgExclude:
  - /usr/share/man/*
  - /usr/share/info/*
  - /usr/share/locale/*
  - /usr/share/lintian/*
  - /usr/share/bash-completion/*
  - /usr/share/zsh/*
  - /usr/share/doc/*
  # Firmware for wireless, Bluetooth and laptop devices
  - /usr/lib/firmware/intel/*
  - /usr/lib/firmware/rtl_bt/*
  - /usr/lib/firmware/rtlwifi/*
  - /usr/lib/firmware/rtw88/*
  - /usr/lib/firmware/rtw89/*
dpkgInclude:
  - /usr/lib/firmware/intel/ice/*
  - /usr/share/doc/*/copyright
  - /usr/share/man/man[1-8]/* # English manual pages, for images that add man-db

# The network root file system is read-only; writes go to an overlayfs layer in RAM (dracut.cmdline(7)).
kernelArguments:
  - rd.live.overlay.overlayfs=1

# Contents of the initrd. The `provision` module is images/common/dracut/96provision. Besides the drivers listed here,
# the initrd gets the other wired NIC drivers; those are left out if their firmware is not installed. The root file system has all drivers.
dracut:
  modules:
    - bash
    - systemd
    - systemd-initrd
    - dracut-systemd
    - kernel-modules
    - systemd-networkd
    - nfs
    - overlayfs
    - shutdown
    - provision
  drivers:
    # file systems
    - nfs
    - nfsv4
    - nfs_layout_nfsv41_files
    - overlay
    # virtual machines
    - virtio_pci
    - virtio_mmio
    - virtio_net
    - virtio_rng
    - vmxnet3
    - hv_netvsc
    - ena
    - gve
    # USB keyboards, including the virtual keyboard of a BMC
    - xhci_pci
    - xhci_plat_hcd
    - ehci_pci
    - ohci_pci
    - uhci_hcd
    - usbhid
    - hid_generic
    - hid_cherry
    - hid_microsoft
    # bonds, VLANs and bridges
    - bonding
    - 8021q
    - bridge
    # 100 Mbit/s
    - tulip
    - e100
    - pcnet32
    - 8139cp
    - 8139too
    - via-rhine
    - 3c59x
    # 1 Gbit/s
    - e1000
    - e1000e
    - igb
    - igc
    - tg3
    - bnx2
    - r8169
    - realtek
    - broadcom
    - marvell
    - forcedeth
    - sky2
    - alx
    - atl1c
    - atl1e
    # 2.5 Gbit/s and more
    - atlantic
    - ixgbe
    - i40e
    - ice
    - bnx2x
    - bnxt_en
    - be2net
    - cxgb4
    - enic
    - mlx4_en
    - mlx5_core
    - qede
    - sfc
