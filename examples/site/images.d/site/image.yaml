# yaml-language-server: $schema=../../../schemas/image.json
from: debian-13
packages:
  # Everyday tools
  - bash-completion
  - ca-certificates
  - curl
  - ethtool
  - file
  - less
  - lsof
  - man-db
  - nano
  - python3
  - rsync
  - sudo
  - tmux
  - vim-tiny
  - xz-utils
  # Slurm
  - libpam-slurm-adopt
  - munge
  - slurm-client
  - slurmctld
  - slurmd
  # A compiler, MPI and environment modules
  - gcc
  - libc6-dev
  - libopenmpi-dev
  - lmod
  # Rootless containers, and a program that needs no libraries to try them with
  - busybox-static
  - passt
  - podman
  - uidmap
  # Monitoring and the login node's firewall
  - nftables
  - prometheus-node-exporter
