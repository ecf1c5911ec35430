#define _GNU_SOURCE
#include "changes.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "uses.h"

/* A file that a system call is about to change. */
struct change {
  const char *path;
  struct resolved file;
  struct path_entry *entry;
  bool is_target;
};

/* Returns false if the change needs no examination: the file is ignored, or it is the line's own. */
static bool examine(struct watch *watch, const char *path, bool follow, struct change *change) {
  use_pending(watch);
  resolve(watch, path, follow, &change->file);
  change->path = path;
  change->entry = path_entry(&watch->paths, change->file.path);
  change->is_target = strcmp(change->file.path, watch->target) == 0;
  return !change->file.is_virtual && (change->entry->flags & PATH_OWNED) == 0 && !is_ignored(watch, path) && !is_ignored(watch, change->file.path);
}

static bool is_local(const struct change *change) { return change->file.shared_length == 0; }

static void refuse(struct watch *watch, const struct change *change) { watch_stop(watch, is_local(change) ? STAY_LOCAL_WRITE : STAY_IN_PLACE, change->file.path); }

static void parent_of(const char *path, char *parent) {
  const int length = (int)(strrchr(path, '/') - path);
  sprintf(parent, "%.*s", length > 0 ? length : 1, path);
}

/* Makes the file the line's own. With `is_unique`, it does not matter whether make's machine has a file of this name. */
static void own(struct watch *watch, const struct change *change, enum record_type record, bool is_unique) {
  if (!is_local(change) || !is_unique) use_resolved(watch, change->path, &change->file);
  change->entry->flags |= PATH_OWNED | (is_local(change) ? PATH_LOCAL : 0);
  if (is_local(change)) return;
  report_add(watch, record, change->file.path);
  /* If this node fails, make's machine must already know what to undo. It knows the target, and a compiler overwrites its files anyway. */
  if (!change->is_target && !watch->compiles) report_flush();
}

/* Returns true if a repeated line would not miss the file. A compiler's wrapper, such as libtool, removes the earlier results. */
static bool may_remove(const struct watch *watch, const struct change *change) {
  return !is_local(change) && (change->entry->flags & PATH_READ) == 0 && (change->is_target || watch->compiles);
}

void change_open(struct watch *watch, pid_t pid, const char *path, int flags) {
  struct change change;
  const bool is_exclusive = (flags & (O_CREAT | O_EXCL)) == (O_CREAT | O_EXCL);
  if (!examine(watch, path, !is_exclusive, &change)) {
    /* bash opens /dev/tty in this way at every start, only to check for a terminal. */
    if (change.file.is_virtual && (strcmp(path, "/dev/tty") != 0 || (flags & O_NONBLOCK) == 0)) use_virtual(watch, pid, change.file.path);
    return;
  }
  const bool exists = change.file.mode != 0;
  if ((exists ? is_exclusive || S_ISDIR(change.file.mode) : (flags & O_CREAT) == 0)) use_resolved(watch, path, &change.file);
  else if (exists && !S_ISREG(change.file.mode)) watch_stop(watch, STAY_MACHINE, change.file.path);
  else if ((flags & (O_APPEND | O_TRUNC | O_EXCL)) == O_APPEND && !is_local(&change) && !change.is_target) {
    /* Appends from several NFS clients overwrite each other. Only the log of a compiler's wrapper is taken to be no result. */
    if (!watch->compiles) refuse(watch, &change);
  } else if (!exists) own(watch, &change, RECORD_CREATED, is_exclusive);
  else if (is_local(&change) || (flags & O_TRUNC) == 0 || (change.entry->flags & PATH_READ)) refuse(watch, &change);
  else if (access(change.file.path, W_OK) == 0) own(watch, &change, RECORD_TRUNCATED, false);
}

void change_create(struct watch *watch, const char *path) {
  struct change change;
  if (!examine(watch, path, false, &change)) return;
  if (change.file.mode == 0) own(watch, &change, RECORD_CREATED, false);
  else use_resolved(watch, path, &change.file);
}

/* Returns true if the process is mkdir(1) without the option -p, which would fail in a repeated line. */
static bool needs_new_directory(pid_t pid) {
  char path[32], words[4096] = "";
  snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  const ssize_t length = read(file, words, sizeof words - 1);
  close(file);
  for (const char *word = words; word < words + length; word += strlen(word) + 1)
    if (word[0] == '-' && strchr(word, 'p') != NULL) return false;
  return strcmp(last_part(words), "mkdir") == 0;
}

void change_mkdir(struct watch *watch, pid_t pid, const char *path, mode_t mode) {
  struct change change;
  char parent[PATH_MAX];
  if (!examine(watch, path, false, &change)) return;
  parent_of(change.file.path, parent);
  /* mkdtemp(3) uses this mode. */
  const bool is_private = (mode & 0777) == 0700;
  if (change.file.mode != 0) use_resolved(watch, path, &change.file);
  else if (is_local(&change) || is_private || change.is_target || (path_entry(&watch->paths, parent)->flags & PATH_REMOVABLE)) {
    own(watch, &change, RECORD_CREATED, is_private);
    change.entry->flags |= PATH_REMOVABLE;
  }
  /* Other lines may already be using any other directory, so it cannot be removed again. libtool accepts an existing one. */
  else if (!watch->compiles && needs_new_directory(pid)) refuse(watch, &change);
}

void change_remove(struct watch *watch, const char *path) {
  struct change change;
  if (examine(watch, path, false, &change)) {
    if (change.file.mode == 0) use_resolved(watch, path, &change.file);
    else if (!may_remove(watch, &change)) refuse(watch, &change);
  }
  change.entry->flags &= ~(unsigned)PATH_DIRECTORY;
}

void change_rename(struct watch *watch, const char *from, const char *to, unsigned flags) {
  struct change source, destination;
  const bool is_foreign = examine(watch, from, false, &source);
  if (source.file.mode == 0) {
    use_resolved(watch, from, &source.file);
    return;
  }
  /* The paths of the files in a renamed directory would no longer be known. */
  if (is_foreign || S_ISDIR(source.file.mode) || (flags & RENAME_EXCHANGE)) refuse(watch, &source);
  else if (!examine(watch, to, false, &destination) || (destination.file.mode != 0 && (flags & RENAME_NOREPLACE))) return;
  else if (destination.file.mode != 0 && (is_local(&destination) || (destination.entry->flags & PATH_READ))) refuse(watch, &destination);
  else if (!S_ISDIR(destination.file.mode)) own(watch, &destination, RECORD_CREATED, false);
}

void change_attributes(struct watch *watch, const char *path) {
  struct change change;
  if (!examine(watch, path, true, &change)) return;
  if (change.file.mode != 0 && is_local(&change)) refuse(watch, &change);
  else use_resolved(watch, path, &change.file);
}

void changes_finish(struct watch *watch) {
  /* A directory is older than its files, so it is empty when its turn comes. */
  for (const struct path_entry *entry = watch->paths.newest; entry != NULL; entry = entry->older)
    if ((entry->flags & PATH_LOCAL) && remove(entry->path) == 0) watch_stop(watch, STAY_LOCAL_WRITE, entry->path);
}
