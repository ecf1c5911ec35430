#define _GNU_SOURCE
#include "resolve.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "shared-list.h"

/* Linux follows this many symbolic links in one path (path_resolution(7)). */
#define LINKS_MOST 40

/* /dev/shm is an ordinary local directory. */
static bool begins_virtual(const char *path, const char *rest) {
  return is_listed("/proc /sys", path) || (strcmp(path, "/dev") == 0 && strncmp(rest, "/shm", 4) != 0);
}

/* Directories are cached, because a compiler looks up thousands of paths below a few of them. */
static mode_t mode_of(struct watch *watch, const char *path) {
  struct path_entry *entry = path_entry(&watch->paths, path);
  struct stat status;
  if (entry->flags & PATH_DIRECTORY) return S_IFDIR;
  if (lstat(path, &status) != 0) return 0;
  if (S_ISDIR(status.st_mode)) entry->flags |= PATH_DIRECTORY;
  return status.st_mode;
}

void resolve(struct watch *watch, const char *path, bool follow, struct resolved *result) {
  char remaining[2 * PATH_MAX], link[2 * PATH_MAX], *done = result->path;
  size_t length = 0;
  unsigned links = 0;
  snprintf(remaining, sizeof remaining, "%s", path);
  result->mode = S_IFDIR;
  result->has_local_link = result->is_virtual = false;
  for (const char *at = remaining; *(at += strspn(at, "/")) != '\0';) {
    const char *name = at;
    const size_t size = strcspn(at, "/"), parent = length;
    at += size;
    if (size == 1 && name[0] == '.') continue;
    if (size == 2 && name[0] == '.' && name[1] == '.' && result->mode != 0 && !result->is_virtual) {
      while (length > 0 && done[--length] != '/') {}
      continue;
    }
    if (length + size + 2 > sizeof result->path) {
      watch_stop(watch, STAY_UNWATCHED, "a path is too long");
      break;
    }
    done[length++] = '/';
    *(char *)mempcpy(done + length, name, size) = '\0';
    length += size;
    result->is_virtual |= begins_virtual(done, at);
    if (result->is_virtual || result->mode == 0) continue;
    result->mode = mode_of(watch, done);
    if (!S_ISLNK(result->mode) || (*at == '\0' && !follow)) continue;
    const ssize_t got = ++links > LINKS_MOST || strlen(at) >= PATH_MAX ? -1 : readlink(done, link, PATH_MAX - 1);
    result->mode = got > 0 ? S_IFDIR : 0;
    if (got <= 0) continue;
    result->has_local_link |= shared_root_length(watch->shared, done) == 0;
    strcpy(link + got, at);
    at = strcpy(remaining, link);
    length = link[0] == '/' ? 0 : parent;
  }
  if (length == 0) done[length++] = '/';
  done[length] = '\0';
  result->shared_length = result->is_virtual ? 0 : shared_root_length(watch->shared, done);
}
