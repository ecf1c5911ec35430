# shellcheck shell=bash disable=SC2154
# Makes the head's machine serve the site. head.rb runs this as root at every start, with these variables:
#
#   name           the host name
#   mac, address   the NIC on the cluster network, and its address with the prefix length
#   config         the text of the head's configuration
#   cluster        the text of the cluster file
#   images         the images that must exist before the site is applied
#   package        the path of a Debian package of Provision, or empty
#   packages       other Debian packages to install with it
#   accelerator    kvm or tcg
#   boxCommand     the command that builds a box with the site's images
#   reapply        set to apply the site even if it has not changed
#
# If the cluster file needs other files, it also gets these:
#
#   site           the path of a copy of the site's directory
#   digest         the checksum of the files that are applied from there
#   fileMode       the mode of the cluster file
#   siteImages     the images that the site defines and the nodes boot
#   slurmNodes     the range of the nodes that run Slurm, or empty
#
# With two heads, it also gets these:
#
#   ownAddress     the machine's own address with the prefix length; `address` then moves between the heads
#   takeoverSeconds  how long the standby waits for a silent head
#   role           head or witness, on the machines that join
#   invitation     set if such a machine has not joined yet
#
# A step is repeated only when its input has changed, so that changes made on the head itself last until then.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
applied=/var/lib/provision-vagrant
fixed_address=${ownAddress:-${address:-}}

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}

# is_applied NAME TEXT, mark_applied NAME TEXT
is_applied() { printf %s "$2" | cmp -s - "$applied/$1"; }
mark_applied() { printf %s "$2" >"$applied/$1"; }

install_package() {
  if [ -n "$package" ] && ! is_applied package "$package"; then
    echo "Installing Provision..."
    apt-get update -qq -o DPkg::Lock::Timeout=600 || true
    # shellcheck disable=SC2086
    apt-get install -qq --no-install-recommends -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 $packages
    apt-get install -qq --no-install-recommends --reinstall --allow-downgrades -o Dpkg::Use-Pty=0 "$package"
    # The head starts the kernel's NFS server itself, with a shorter grace period.
    systemctl --quiet disable nfs-server.service
    systemctl --quiet is-active provision.service || systemctl stop nfs-server.service
    mark_applied package "$package"
  fi
  command -v provision >/dev/null ||
    fail "This box does not contain Provision. Run:" "" "    PROVISION_PACKAGE=provision_VERSION_amd64.deb vagrant up"
}

# A unit of its own works whichever network manager the box uses.
configure_network() {
  if is_applied address "$fixed_address"; then
    return
  fi
  [ ! -e "$applied/address" ] ||
    fail "The head's address would change to $fixed_address with these settings. Run:" "" "    vagrant destroy --force && vagrant up"
  echo "$name" >/etc/hostname
  hostname "$name"
  sed -i '/^127\.0\.1\.1\s/d' /etc/hosts
  echo "127.0.1.1 $name" >>/etc/hosts
  cat >/etc/systemd/system/provision-cluster-network.service <<UNIT
[Unit]
Description=Address of the head on the cluster network
# Under emulation, udev can announce the NIC after systemd has stopped waiting for it.
Wants=sys-subsystem-net-devices-$interface.device
After=sys-subsystem-net-devices-$interface.device
Before=provision.service

[Service]
Type=oneshot
RemainAfterExit=yes
Restart=on-failure
RestartSec=5
ExecStart=ip link set $interface up
ExecStart=ip address replace $fixed_address broadcast + dev $interface

[Install]
WantedBy=multi-user.target
UNIT
  systemctl --quiet enable provision-cluster-network.service provision.service
  systemctl start provision-cluster-network.service
  # The first head needs the moving address until it has become a member.
  [ -n "${role:-}" ] || ip address replace "$address" broadcast + dev "$interface"
  mark_applied address "$fixed_address"
}

# In the store, NAME:TAG and NAME@VERSION are NAME/TAG and NAME/VERSION.
has_image() {
  local image=$1
  [[ $image == *[:@]* ]] || image+=:current
  [ -e "/var/lib/provision/images/${image/[:@]//}" ]
}

fail_for_box() {
  fail "$1 To get a box with the site's images, run on the host:" "" "    $boxCommand" "    vagrant destroy --force && vagrant up"
}

build_image() {
  local image=$1
  [[ $image == *[:@]* ]] || image+=:current
  echo "Building the image $1..."
  [[ $image == *:* ]] && provision build-image "${image%:*}" --tag "${image#*:}" ||
    fail_for_box "Cannot build the image $1 on the head."
}

build_images() {
  local image
  for image in $images; do
    has_image "$image" || build_image "$image"
  done
}

# With KVM, the build also brings an image of the box up to date. Under emulation, it would take hours.
build_site_images() {
  local image
  for image in ${siteImages:-}; do
    if [ "$accelerator" = kvm ]; then
      build_image "$image"
    else
      has_image "$image" || fail_for_box "The box lacks the image $image, and the head builds a site's images only with KVM."
    fi
  done
}

enable_slurm() {
  [ -n "${slurmNodes:-}" ] && ! is_applied slurm "$slurmNodes" || return 0
  echo "Enabling Slurm..."
  if [ "$accelerator" != kvm ]; then
    local plan
    plan=$(provision slurm enable "$slurmNodes" --dry-run --json | tr -d ' \n') || fail "$plan"
    [[ $plan != *'"missingPackages":["'* ]] ||
      fail_for_box "An image of $slurmNodes lacks Slurm. Add the packages to its definition in images.d."
  fi
  provision slurm enable "$slurmNodes"
  mark_applied slurm "$slurmNodes"
}

configure_head() {
  # The NTP server runs from an image. A box with only busybox has none with chronyd.
  compgen -G '/var/lib/provision/images/*/*/rootfs/usr/sbin/chronyd' >/dev/null || config=${config/ntp: true/ntp: false}
  is_applied config "$config" && return
  echo "Configuring Provision on $interface ($address)..."
  mkdir -p /etc/provision
  install -d -m 1777 /srv/provision/shared
  sed "s/^interface: .*/interface: $interface/" <<<"$config" >/etc/provision/provision.yaml
  [ -z "${SUDO_USER:-}" ] || usermod --append --groups provision "$SUDO_USER"
  systemctl restart provision.service
  mark_applied config "$config"
}

wait_for_head() {
  systemctl start provision.service
  # `provision status` takes many seconds under emulation, so it runs only once for each start of the service.
  local invocation
  invocation=$(systemctl show --value --property InvocationID provision.service)
  is_applied ready "$invocation" && return
  echo "Waiting for Provision to start..."
  local deadline=$((SECONDS + 600))
  until [ -S /run/provision/api.sock ] && provision status >/dev/null 2>&1; do
    if [ $SECONDS -ge $deadline ] || systemctl --quiet is-failed provision.service; then
      fail "Provision did not start:" "$(provision status 2>&1)" "$(journalctl --unit provision.service --lines 20 --no-pager --output cat)" \
        "If it rejects a key of its configuration, the box is too old. Build the box again, or set PROVISION_PACKAGE."
    fi
    sleep 2
  done
  mark_applied ready "$invocation"
}

apply_site() {
  local input=$cluster${digest:-}${siteImages:-}
  [ -n "$reapply" ] || ! is_applied cluster.yaml "$input" || return 0
  echo "Applying the site..."
  # After a failure below, even the previous input must be applied again.
  rm -f "$applied/cluster.yaml"
  if [ -n "${site:-}" ]; then
    printf %s "$cluster" | install -m "$fileMode" /dev/stdin "$site/cluster.yaml"
    provision apply "$site" --yes --force
  else
    printf %s "$cluster" | provision apply - --yes --force
  fi
  build_site_images
  mark_applied cluster.yaml "$input"
}

# This runs before any node boots, because only nodes that boot afterwards keep their root in a takeover.
become_member() {
  [ -n "${ownAddress:-}" ] && [ ! -e /var/lib/provision/heads/membership.json ] || return 0
  echo "Preparing for a standby..."
  provision head invite --address "${ownAddress%/*}" --takeover-seconds "$takeoverSeconds" >/dev/null
}

join_head() {
  [ -n "${invitation:-}" ] || return 0
  echo "Joining the first head..."
  local flags=(--address "${ownAddress%/*}" --replace)
  [ "$role" = head ] || flags+=(--witness)
  systemctl stop provision.service
  provision head join "${flags[@]}" - <<<"$invitation"
  [ -z "${SUDO_USER:-}" ] || usermod --append --groups provision "$SUDO_USER"
}

main() {
  install -d -m 0700 "$applied"
  interface=$(grep -lixF "$mac" /sys/class/net/*/address | cut -d / -f 5) || fail "The head has no NIC with the MAC address $mac."
  install_package
  configure_network
  if [ -n "${role:-}" ]; then
    join_head
  else
    build_images
    configure_head
    wait_for_head
    become_member
    apply_site
    enable_slurm
  fi
  # `vagrant halt --force` cuts the power, and the next start relies on the files that were written here.
  sync
  echo "Provision is running."
}

# Standard input is this script.
main </dev/null
