#define _GNU_SOURCE
#include "file-systems.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fanotify.h>
#include <unistd.h>

#include "../common/wire.h"

/* The list has the latest mount first. It holds no descriptors, because those would keep the file systems from being unmounted. */
static struct local_mount {
  struct local_mount *next;
  fsid_t id;
  char path[];
} *mounts;

static struct file_handle *handle_in(const char *key) { return (struct file_handle *)(key + sizeof(fsid_t)); }
static char *name_in(const char *key) { return (char *)(handle_in(key) + 1) + handle_in(key)->handle_bytes; }

size_t key_length(const char *key) { return (size_t)(name_in(key) - key) + strlen(name_in(key)) + 1; }

bool key_of(int directory, const char *name, char *key) {
  struct statfs system;
  int mount_id;
  handle_in(key)->handle_bytes = MAX_HANDLE_SZ;
  if (strlen(name) > NAME_MAX || fstatfs(directory, &system) != 0) return false;
  if (name_to_handle_at(directory, "", handle_in(key), &mount_id, AT_EMPTY_PATH) != 0) return false;
  memcpy(key, &system.f_fsid, sizeof(fsid_t));
  strcpy(name_in(key), name);
  return true;
}

/* Returns false if the path does not lead to the file, as when a bind mount shows another part of the file system. */
static bool find_path(int directory, const char *name, const struct stat *status, char *path) {
  char link[32];
  struct stat found;
  snprintf(link, sizeof link, "/proc/self/fd/%d", directory);
  const ssize_t length = readlink(link, path, PATH_MAX - NAME_MAX - 2);
  if (length <= 0) return false;
  snprintf(path + (length == 1 ? 0 : length), NAME_MAX + 2, "/%s", name);
  return lstat(path, &found) == 0 && found.st_dev == status->st_dev && found.st_ino == status->st_ino;
}

bool key_resolve(const char *key, struct stat *status, char *path) {
  bool exists = false;
  int error = ENOENT;
  for (const struct local_mount *mount = mounts; mount != NULL; mount = mount->next) {
    if (memcmp(&mount->id, key, sizeof(fsid_t)) != 0) continue;
    const int root = open(mount->path, O_RDONLY | O_DIRECTORY);
    const int directory = root < 0 ? -1 : open_by_handle_at(root, handle_in(key), O_PATH);
    const bool is_here = directory >= 0 && fstatat(directory, name_in(key), status, AT_SYMLINK_NOFOLLOW) == 0;
    if (!is_here && errno != ESTALE && errno != ENOENT) error = errno;
    const bool has_path = is_here && find_path(directory, name_in(key), status, path);
    if (directory >= 0) close(directory);
    if (root >= 0) close(root);
    if (has_path) return true;
    exists |= is_here;
  }
  if (exists) snprintf(path, PATH_MAX, ".../%s", name_in(key));
  errno = error;
  return exists;
}

/* An overlay cannot be watched, but its changes appear on the file system of its upper layer. */
static bool is_writable_local(const struct mntent *mount) {
  const bool is_disk = strncmp(mount->mnt_fsname, "/dev/", 5) == 0 && strncmp(mount->mnt_type, "fuse", 4) != 0;
  return hasmntopt(mount, "rw") != NULL && (is_disk || strcmp(mount->mnt_type, "tmpfs") == 0 || strcmp(mount->mnt_type, "zfs") == 0);
}

/* Only there are reads of interest, which are far more frequent than changes. */
static bool may_hold_temporary_directory(const char *mount_point) {
  static const char *const paths[] = {"/", "/tmp", "/var", "/var/tmp", "/dev/shm"};
  for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
    if (strcmp(mount_point, paths[i]) == 0) return true;
  return false;
}

static bool watch_mount(int group, const char *path) {
  const uint64_t events = FAN_CREATE | FAN_MOVED_TO | FAN_CLOSE_WRITE | FAN_ONDIR | (may_hold_temporary_directory(path) ? FAN_OPEN : 0);
  struct statfs system;
  /* A mount may be hidden by a later one, or be a single file. */
  if (statfs(path, &system) != 0 || fanotify_mark(group, FAN_MARK_ADD | FAN_MARK_FILESYSTEM | FAN_MARK_ONLYDIR, events, AT_FDCWD, path) != 0)
    return errno == ENOENT || errno == ENOTDIR;
  struct local_mount *mount = must(malloc(sizeof *mount + strlen(path) + 1));
  mount->next = mounts;
  mount->id = system.f_fsid;
  strcpy(mount->path, path);
  mounts = mount;
  return true;
}

const char *file_systems_watch(int group) {
  FILE *table = setmntent("/proc/self/mounts", "r");
  if (table == NULL) return "/";
  while (mounts != NULL) {
    struct local_mount *old = mounts;
    mounts = old->next;
    free(old);
  }
  const struct mntent *mount;
  while ((mount = getmntent(table)) != NULL && (!is_writable_local(mount) || watch_mount(group, mount->mnt_dir))) continue;
  const int error = errno;
  endmntent(table);
  errno = error;
  return mount == NULL ? NULL : mount->mnt_dir;
}
