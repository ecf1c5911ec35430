Name: provision
Summary: Network boot and job distribution for diskless clusters
License: ${License}
${Relations}
Requires(post): bash coreutils shadow-utils
Requires(preun): bash coreutils shadow-utils

%description
Provision boots a rack of diskless machines from one head node and lets you
use them as one computer. It serves DHCP, TFTP and HTTP, generates each node's
configuration and supervises the NFS server.

mexec runs a command on the best available node, mpmake spreads a build over
the cluster, and mon shows the load.

%post
# Creates the group and the system settings, and removes an installation from a checkout, which would shadow this one.
/usr/bin/provision install --keep-edited </dev/null || exit
if [ "$1" -gt 1 ]; then
  echo "Run 'provision doctor' to see which steps of this upgrade remain."
fi

%preun
# The argument is the number of versions that remain, so an upgrade skips this.
if [ "$1" = 0 ]; then
  unset PROVISION_CONFIG
  /usr/bin/provision uninstall --keep-edited </dev/null
fi

%postun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload >/dev/null || true
fi

%posttrans
# The old version's files are gone by now. Nodes keep running: their NFS requests wait until the new head has started.
if [ -d /run/systemd/system ]; then
  systemctl try-restart provision.service >/dev/null || true
fi
