/*
 * Makes the files that one node wrote over NFS visible to the next node.
 *
 * File contents need no help: Linux's NFS client flushes a file on close and revalidates it on open (close-to-open). But it caches
 * missing names (negative dentries) as long as the directory's attributes, for up to acdirmax seconds (default 60; Provision mounts with
 * 1). It also caches the sizes and times that stat(2) returns. Opening a directory always fetches its attributes from the server, and a
 * new change attribute invalidates the names cached in it. statx(2) with AT_STATX_FORCE_SYNC refreshes a file in the same way. Data
 * written through mmap is flushed not by close(2) but by fsync(2), on any descriptor.
 *
 * Before a line runs, the directories that it names are revalidated. A compiler also finds headers in other directories, so those that
 * the build wrote to within the cache time are revalidated too; mpmake sends that list to each line (news.c). Older changes are already
 * visible on every node. The kernel itself repeats the lookup of a stale name (ESTALE).
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "recipe.h"

#define NFS_MAGIC 0x6969
/* Maximum number of files per recipe line that are refreshed or flushed one by one, because a linker command may name thousands. */
#define FILES_MOST 24
#define DIRECTORIES_MOST 256
/* The default time for which an NFS mount caches directory attributes (nfs(5)). */
#define ACDIRMAX_SECONDS 60
/* Added to the NFS cache time, because the ages of changed directories are slightly out of date when a node reads them. */
#define MARGIN_MS 1000
/* Maximum expected difference between the clocks of a node and the NFS server. */
#define CLOCKS_APART_SECONDS 60

static bool on_nfs(const char *path) {
  struct statfs status;
  return statfs(path, &status) == 0 && status.f_type == NFS_MAGIC;
}

static void ask_directory(const char *path) {
  const int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory >= 0) close(directory);
}

#define NFS_MOUNTS_MOST 64

/* The NFS mounts of this node, each with the time for which it caches the attributes of directories. */
struct cache_times {
  unsigned count;
  struct { char path[256]; long ms; } mounts[NFS_MOUNTS_MOST];
};

/* Reads the cache time of each NFS mount. If any mount cannot be stored, empties the list so that the default time applies to all. */
static void read_cache_times(struct cache_times *times) {
  static char line[8192];
  FILE *mounts = fopen("/proc/self/mounts", "re");
  times->count = 0;
  while (mounts != NULL && fgets(line, sizeof line, mounts) != NULL) {
    strtok(line, " ");
    const char *path = strtok(NULL, " "), *type = strtok(NULL, " "), *options = strtok(NULL, " ");
    if (options == NULL || strncmp(type, "nfs", 3) != 0) continue;
    if (times->count == NFS_MOUNTS_MOST || strlen(path) >= sizeof times->mounts[0].path || strchr(path, '\\') != NULL) {
      times->count = 0;
      break;
    }
    const char *option = strstr(options, "acdirmax=");
    strcpy(times->mounts[times->count].path, path);
    times->mounts[times->count++].ms = 1000 * (option != NULL ? strtol(option + 9, NULL, 10) : strstr(options, ",noac,") != NULL ? 0 : ACDIRMAX_SECONDS);
  }
  if (mounts != NULL) fclose(mounts);
}

/* Returns the cache time of the innermost mount that contains the directory. */
static long cache_ms(const struct cache_times *times, const char *directory) {
  size_t best = 0;
  long ms = ACDIRMAX_SECONDS * 1000;
  if (strstr(directory, "/..") != NULL) return ms;
  for (unsigned i = 0; i < times->count; i++) {
    const size_t length = strlen(times->mounts[i].path);
    if (length < best || strncmp(times->mounts[i].path, directory, length) != 0 || (directory[length] != '/' && directory[length] != '\0')) continue;
    best = length;
    ms = times->mounts[i].ms;
  }
  return ms;
}

static void ask_file(const char *path) {
  struct statx status;
  statx(AT_FDCWD, path, AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &status);
}

/* The directories whose NFS cache was already refreshed for this recipe line, so that none is refreshed twice. */
struct asked {
  unsigned count;
  char names[DIRECTORIES_MOST][256];
};

static void ask_once(struct asked *asked, const char *directory) {
  for (unsigned i = 0; i < asked->count; i++)
    if (strcmp(asked->names[i], directory) == 0) return;
  if (asked->count == DIRECTORIES_MOST || strlen(directory) >= sizeof asked->names[0]) return;
  strcpy(asked->names[asked->count++], directory);
  ask_directory(directory);
}

static void ask_way(struct asked *asked, const char *file) {
  char path[PATH_MAX];
  if (strlen(file) >= sizeof path) return;
  strcpy(path, file);
  for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
    *slash = '\0';
    ask_once(asked, path);
    *slash = '/';
  }
}

/* Returns the part of an argument that may be a path (-Ifoo, --out=foo, foo.c), or NULL. System paths such as /usr are skipped. */
static const char *file_part(const char *word) {
  if (word[0] == '-') {
    const char *equals = strchr(word, '=');
    if (equals != NULL) word = equals + 1;
    else if (word[1] == 'I' || word[1] == 'L') word += 2;
    else return NULL;
  }
  if (*word == '\0' || strpbrk(word, "$*?[{") != NULL) return NULL;
  if (strncmp(word, "/usr/", 5) == 0 || strncmp(word, "/bin/", 5) == 0 || strncmp(word, "/lib", 4) == 0 || strncmp(word, "/dev/", 5) == 0) return NULL;
  return strpbrk(word, "./") == NULL ? NULL : word;
}

/* Refreshes the NFS cache of the directories that the build has recently changed. `news` has one line "AGE_MS PATH" for each. */
static void ask_news(struct asked *asked, const char *news) {
  char path[PATH_MAX];
  static struct cache_times times;
  if (*news != '\0') read_cache_times(&times);
  for (const char *at = news; *at != '\0';) {
    char *name;
    const long age = strtol(at, &name, 10);
    const size_t length = strcspn(name, "\n");
    if (length > 1 && length <= sizeof path) {
      memcpy(path, name + 1, length - 1);
      path[length - 1] = '\0';
      if (age <= cache_ms(&times, path) + MARGIN_MS) ask_once(asked, path);
    }
    at = name + length;
    if (*at == '\n') at++;
  }
}

static void ask_named(struct asked *asked, const char *target, const char *script) {
  char word[PATH_MAX];
  unsigned files = 0;
  ask_once(asked, ".");
  ask_way(asked, target);
  for (const char *at = script; (at = recipe_word(at, word, sizeof word)) != NULL;) {
    const char *file = file_part(word);
    if (file == NULL) continue;
    ask_way(asked, file);
    if (files++ < FILES_MOST) ask_file(file);
  }
}

void coherence_before(const char *target, const char *script, const char *news) {
  if (!on_nfs(".")) return;
  static struct asked asked;
  asked.count = 0;
  ask_news(&asked, news);
  ask_named(&asked, target, script);
}

/* Flushes a regular file to the NFS server. If `recent` is true, does so only if the file was modified recently. */
static void flush_file(const char *path, bool recent) {
  struct statx status;
  /* Cached attributes are sufficient, because only this node's own writes matter. */
  if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &status) != 0 || !S_ISREG(status.stx_mode)) return;
  if (recent && status.stx_mtime.tv_sec < time(NULL) - CLOCKS_APART_SECONDS) return;
  const int file = open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC);
  if (file < 0) return;
  fsync(file);
  close(file);
}

void coherence_after_there(const char *target, const char *script) {
  if (!on_nfs(".")) return;
  char word[PATH_MAX];
  unsigned files = 0;
  flush_file(target, false);
  for (const char *at = script; files < FILES_MOST && (at = recipe_word(at, word, sizeof word)) != NULL;) {
    const char *file = file_part(word);
    if (file == NULL || strcmp(file, target) == 0) continue;
    flush_file(file, true);
    files++;
  }
}

void coherence_after_here(const char *target, const char *script) {
  if (!on_nfs(".")) return;
  static struct asked asked;
  asked.count = 0;
  ask_named(&asked, target, script);
  ask_file(target);
}

/* --- What a line changes -------------------------------------------------------------------------------------------- */

struct list {
  char *bytes;
  size_t used, size;
};

static void add_directory(struct list *list, const char *here, const char *path, size_t length) {
  char whole[PATH_MAX];
  const bool absolute = path[0] == '/';
  const int wrote = length == 0 ? snprintf(whole, sizeof whole, "%s", here) : snprintf(whole, sizeof whole, "%s%s%.*s", absolute ? "" : here, absolute ? "" : "/", (int)length, path);
  if (wrote < 1 || (size_t)wrote >= sizeof whole || strchr(whole, '\n') != NULL || list->used + (size_t)wrote + 1 > list->size) return;
  for (size_t at = 0; at < list->used; at += strlen(list->bytes + at) + 1)
    if (strcmp(list->bytes + at, whole) == 0) return;
  memcpy(list->bytes + list->used, whole, (size_t)wrote + 1);
  list->used += (size_t)wrote + 1;
}

/* Adds every parent directory in the path, and the path itself if it is a directory. */
static void add_way(struct list *list, const char *here, const char *file) {
  struct stat status;
  size_t length = strlen(file);
  for (const char *slash = strchr(file + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) add_directory(list, here, file, (size_t)(slash - file));
  while (length > 1 && file[length - 1] == '/') length--;
  if (stat(file, &status) == 0 && S_ISDIR(status.st_mode)) add_directory(list, here, file, length);
}

size_t coherence_touched(char *bytes, size_t size, const char *target, const char *script) {
  struct list list = {.bytes = bytes, .size = size};
  char here[PATH_MAX], word[PATH_MAX];
  if (getcwd(here, sizeof here) == NULL) return 0;
  add_directory(&list, here, "", 0);
  add_way(&list, here, target);
  for (const char *at = script; (at = recipe_word(at, word, sizeof word)) != NULL;) {
    const char *file = file_part(word);
    if (file != NULL) add_way(&list, here, file);
  }
  return list.used;
}
