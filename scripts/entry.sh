# Sourced by the commands after node.sh. Sets provision_bundled to yes if the bundle is used and to no if the sources are.
provision_bundled=no
case $provision_home in
  */node_modules/*)
    # Node does not strip types below node_modules. npm runs build scripts unreliably for a global install from git, so the first
    # command that may write here builds the bundle. Until then, a loader strips the types.
    provision_loader="--import=\"$provision_home/packaging/strip-types.js\""
    if [ ! -d "$provision_home/bundle" ] && [ -w "$provision_home" ]; then
      NODE_OPTIONS="$NODE_OPTIONS $provision_loader" node "$provision_home/packaging/bundle-in-place.ts" </dev/null >&2 || true
    fi
    if [ -d "$provision_home/bundle" ]; then provision_bundled=yes; else NODE_OPTIONS+=" $provision_loader"; fi
    ;;
  *) [ -d "$provision_home/server" ] || provision_bundled=yes ;;
esac

# Caches compiled code where only this user can write, never in /tmp. Node runs without the cache if it cannot write there.
# The Debian package uses memory, so that it leaves no files behind.
if [ -d "$provision_home/server" ]; then
  export NODE_COMPILE_CACHE=$provision_home/.node/compile-cache
elif [ "$EUID" = 0 ]; then
  export NODE_COMPILE_CACHE=/run/provision-compile-cache
elif [ -O "${XDG_RUNTIME_DIR:-}" ]; then
  export NODE_COMPILE_CACHE=$XDG_RUNTIME_DIR/provision-compile-cache
fi
