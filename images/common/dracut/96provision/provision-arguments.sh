#!/bin/sh
# trim.sh makes dracut-lib.sh source this file, and call its function before it looks up a kernel argument.

# provision_may_have_argument ARGUMENT...: takes the arguments of getarg, and fails if the kernel command line contains none of their names.
# It starts no process, and leaves the command line in $CMDLINE.
provision_may_have_argument() {
    getcmdline >/dev/null
    for _wanted in "$@"; do
        case $_wanted in -[dny]) continue ;; esac
        case $CMDLINE in *"${_wanted%%=*}"*) return 0 ;; esac
    done
    return 1
}
