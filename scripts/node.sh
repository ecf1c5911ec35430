# Sourced by the scripts: puts the pinned Node, which scripts/setup installs, first in PATH. No other Node is used,
# because Provision depends on the experimental node:ffi.
provision_home=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
if [ ! -x "$provision_home/.node/bin/node" ]; then
  echo "provision: the pinned Node.js is not installed in $provision_home/.node; run $provision_home/scripts/setup" >&2
  exit 1
fi
export PATH="$provision_home/.node/bin:$PATH"
# SQLite and FFI carry an "experimental" note in Node 26; both are pinned with the runtime.
export NODE_OPTIONS="${NODE_OPTIONS:+$NODE_OPTIONS }--disable-warning=ExperimentalWarning"
