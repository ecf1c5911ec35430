/* Watches this node's own file systems with fanotify, and converts between paths and the names in fanotify's events. */
#ifndef PROVISION_FILE_SYSTEMS_H
#define PROVISION_FILE_SYSTEMS_H

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>
#include <sys/statfs.h>

/*
 * A key identifies a directory entry, and stays valid when a directory above it is renamed. As in an event, it consists of the file system's
 * ID, the directory's struct file_handle and the entry's NUL-terminated name.
 */
#define KEY_BYTES_MOST (sizeof(fsid_t) + sizeof(struct file_handle) + MAX_HANDLE_SZ + NAME_MAX + 1)
size_t key_length(const char *key);
/* Builds the key of `name` in an open directory. `key` must be aligned like an int. */
bool key_of(int directory, const char *name, char *key);
/* Finds the entry's status and its current path (PATH_MAX bytes). Returns false with errno set, to ENOENT if the entry is gone. */
bool key_resolve(const char *key, struct stat *status, char *path);

/* Adds all writable local file systems to a fanotify group. Returns NULL, or a mount point that cannot be watched with errno set. */
const char *file_systems_watch(int group);

#endif
