#!/bin/sh
# Opens an image's root file: a squashfs, followed by its dm-verity hash tree. The kernel argument provision.verity=HASH:BYTES has the
# root hash and the size of the squashfs. Scripts source this file, so it only defines functions.

# Prints a message and succeeds if dm-verity has rejected a block of the root file that was opened last.
provision_root_damage() {
    _block=$(dmesg | awk '
        /provision: opening the root file/ { block = "" }
        /verity: .* is corrupted/ && block == "" { block = $(NF - 4) " block " $(NF - 2) }
        END { print block }')
    [ -n "$_block" ] && echo "the root file is damaged: $_block does not match its checksum"
}

# provision_give_up MESSAGE: ends the boot. emergency.sh reports the message to the head and reboots.
provision_give_up() {
    printf '%s\n' "$1" >/run/provision-error
    die "$1"
}

# provision_root_bytes BYTES: prints the size of a root file whose squashfs has this size. A hash block holds 128 hashes.
provision_root_bytes() {
    _level=$(($1 / 4096)) _total=$1
    while [ "$_level" -gt 1 ]; do
        _level=$(((_level + 127) / 128))
        _total=$((_total + _level * 4096))
    done
    echo "$_total"
}

# provision_mount_squashfs OPTIONS SOURCE TARGET: Ubuntu's kernel decompresses on one CPU at a time unless the mount has `threads`.
# Kernels that are built without this choice, such as Debian's, reject the option.
provision_mount_squashfs() {
    mount -t squashfs -o "$1,threads=percpu" "$2" "$3" 2>/dev/null || mount -t squashfs -o "$1" "$2" "$3"
}

# provision_open_root FILE TARGET [whole]: mounts the root file on TARGET. With `whole`, it first checks every block.
# Returns 2 if the file is damaged, with the reason in $root_damage, and 1 after any other failure.
provision_open_root() {
    modprobe -q -a loop squashfs dm-verity
    # The head omits the argument for a kernel without dm-verity.
    if ! _verity=$(getarg provision.verity=); then
        provision_mount_squashfs ro,loop "$1" "$2" && return 0
        root_damage="the root file is damaged: it cannot be mounted"
        return 2
    fi
    _blocks=$((${_verity#*:} / 4096))
    _expected=$(provision_root_bytes "${_verity#*:}")
    _size=$(stat -c %s "$1") || return 1
    if [ "$_size" != "$_expected" ]; then
        root_damage="the root file is damaged: it has $_size bytes instead of $_expected"
        echo "provision: $root_damage" >&2
        return 2
    fi

    echo "<6>provision: opening the root file" >/dev/kmsg
    _loop=$(losetup --find --show --read-only "$1") || return 1
    # Without direct I/O, the node would also cache the compressed data, and NFS would read far ahead. tmpfs may not support it.
    losetup --direct-io=on "$_loop" 2>/dev/null
    _table="0 $((_blocks * 8)) verity 1 $_loop $_loop 4096 4096 $_blocks $_blocks sha256 ${_verity%:*} -"
    # The initrd has no udev rules for the device mapper, so dmsetup creates the device file.
    _output=$(DM_DISABLE_UDEV=1 dmsetup create provision-root --readonly --table "$_table" 2>&1)
    _created=$?
    # The kernel defers this until the device mapper releases the loop device.
    losetup --detach "$_loop"
    if [ "$_created" != 0 ]; then
        echo "provision: cannot set up dm-verity for $1: $_output" >&2
        return 1
    fi

    _device=/dev/mapper/provision-root
    if { [ "${3-}" != whole ] || cat "$_device" >/dev/null; } && provision_mount_squashfs ro "$_device" "$2"; then
        # squashfs always reads a whole block of 128 KiB. With the default read-ahead, a page fault would also fetch a neighbouring one.
        echo 4 >"/sys/class/bdi/$(stat -L -c %Hr:%Lr "$_device")/read_ahead_kb"
        return 0
    fi
    DM_DISABLE_UDEV=1 dmsetup remove --retry provision-root 2>/dev/null
    if root_damage=$(provision_root_damage); then
        echo "provision: $root_damage" >&2
        return 2
    fi
    echo "provision: cannot mount the root file $1" >&2
    return 1
}
