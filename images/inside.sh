#!/bin/sh
# inside.sh ROOT SHARED COMMAND…: runs COMMAND with ROOT as its whole world. Call it in mount and process namespaces of its own
# (unshare --mount --pid --fork). SHARED, unless it is empty, appears read-only at /run/provision-shared. A program in the tree
# can reach neither this machine's files through links nor its devices, and has no right to create devices.
#
# For a service, INSIDE_HOSTNAME is its host name and INSIDE_MOUNTS has pairs of lines: a directory of this machine, and its mount point
# in the tree. The tree itself is then read-only. With INSIDE_PRIVILEGED_PORTS, the service may bind ports below 1024.
#
# INSIDE_MIRRORS has pairs of lines too: a name below /run/provision-mirrors, and the directory that appears there read-only.
set -eu
root=$1 shared=$2
shift 2

mount --make-rprivate /
mount --bind "$root" "$root"
[ -z "${INSIDE_HOSTNAME:-}" ] || mount -o remount,bind,ro "$root"
cd "$root"
for directory in proc sys dev run tmp; do
    if [ -L "$directory" ] || [ ! -d "$directory" ]; then
        rm -f "$directory"
        mkdir "$directory"
    fi
done
mount -t proc -o nosuid,nodev,noexec proc proc
# Root needs no capability to write here, and some packages run sysctl when they are installed.
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t tmpfs -o mode=0755,nosuid dev dev
for device in null zero full random urandom tty; do
    : >"dev/$device"
    mount --bind "/dev/$device" "dev/$device"
done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666,mode=0620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ln -s /proc/self/fd/0 dev/stdin
ln -s /proc/self/fd/1 dev/stdout
ln -s /proc/self/fd/2 dev/stderr
mount -t tmpfs -o mode=0755,nosuid,nodev run run
mount -t tmpfs -o mode=1777,nosuid,nodev tmp tmp
if [ -n "$shared" ]; then
    mkdir run/provision-shared
    mount --bind "$shared" run/provision-shared
    mount -o remount,bind,ro run/provision-shared
fi
if [ -n "${INSIDE_HOSTNAME:-}" ]; then
    hostname "$INSIDE_HOSTNAME"
    printf '%s\n' "$INSIDE_MOUNTS" | while IFS= read -r source && IFS= read -r target; do
        [ ! -L ".$target" ]
        mkdir -p ".$target"
        mount --bind "$source" ".$target"
    done
fi
printf '%s\n' "${INSIDE_MIRRORS:-}" | while IFS= read -r name && IFS= read -r source; do
    mkdir -p "run/provision-mirrors/$name"
    mount --bind "$source" "run/provision-mirrors/$name"
    mount -o remount,bind,ro "run/provision-mirrors/$name"
done
unset INSIDE_MIRRORS
if [ -n "${RESOLV_CONF:-}" ]; then
    [ ! -e /etc/resolv.conf ] || cat /etc/resolv.conf >run/resolv.conf
    [ ! -e /etc/hosts ] || cat /etc/hosts >run/hosts
fi
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH

# The last steps by one process that is loaded already: after them nothing of this machine is to be seen, and nothing of the tree may run
# before the rights are gone. What is kept of capabilities(7): chown, dac_override, fowner, fsetid, kill, setgid, setuid, setpcap,
# sys_chroot, audit_write, setfcap.
# A shell with a terminal leads a session of its own there: its Ctrl-C is its own.
# shellcheck disable=SC2016
exec ${INSIDE_TERMINAL:+setsid --ctty} perl -e '
    my ($pivot_root, $umount2, $prctl) = `uname -m` =~ /^x86_64/ ? (155, 166, 157) : (41, 39, 167);
    my ($here, $top) = (".", "/");
    syscall($pivot_root, $here, $here) == 0 or die "pivot_root: $!\n";
    syscall($umount2, $here, 2) == 0 or die "umount: $!\n"; # MNT_DETACH
    chdir $top or die "chdir: $!\n";
    my %kept = map { $_ => 1 } 0, 1, 3, 4, 5, 6, 7, 8, 18, 29, 31;
    $kept{10} = 1 if $ENV{INSIDE_PRIVILEGED_PORTS}; # net_bind_service
    for my $capability (grep { !$kept{$_} } 0 .. 63) {
        last if syscall($prctl, 24, $capability, 0, 0, 0) != 0; # PR_CAPBSET_DROP; there are no more of them
    }
    if ($ENV{RESOLV_CONF}) { # edit.sh undoes this
        rename "/etc/resolv.conf", "/etc/resolv.conf.image" unless $ENV{INSIDE_HOSTNAME};
        unlink "/etc/resolv.conf";
        symlink "/run/resolv.conf", "/etc/resolv.conf";
    }
    exec { $ARGV[0] } @ARGV or die "$ARGV[0]: $!\n";
' -- "$@"
