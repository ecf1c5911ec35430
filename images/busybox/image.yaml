# A small node image without systemd: busybox provides the user space and init, and dropbear is the SSH server. Debian packages are only
# unpacked; customize.sh does the rest. Intended for single-purpose nodes and experiments. See docs/images.md for its limits.
name: busybox
suite: trixie
components: [main]
architectures: [amd64, arm64]

# Upper limit for file timestamps (2026-01-01), as in debian-13.
sourceDateEpoch: 1767225600

# Only these packages and their dependencies are unpacked. There is no package manager, and no maintainer scripts run.
variant: extract
packages:
  - busybox-static
  - dropbear-bin
  - libatomic1 # Node 26
  - libstdc++6 # Node 26

# The kernel, initrd and modules come from the current version of this image, so build it first.
kernelOf: debian-13
init: /sbin/init

# The network root file system is read-only; writes go to an overlayfs layer in RAM (dracut.cmdline(7)).
kernelArguments:
  - rd.live.overlay.overlayfs=1
