#define _GNU_SOURCE
#include "changes.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "../common/words.h"
#include "save.h"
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
  return !change->file.is_virtual && (change->entry->flags & PATH_OWNED) == 0 && !is_disposable(watch, path) && !is_disposable(watch, change->file.path);
}

static bool is_local(const struct change *change) { return change->file.shared_length == 0; }

static void refuse(struct watch *watch, const struct change *change) { watch_stop(watch, is_local(change) ? STAY_LOCAL_WRITE : STAY_IN_PLACE, change->file.path); }

static void parent_of(const char *path, char *parent) {
  const int length = (int)(strrchr(path, '/') - path);
  sprintf(parent, "%.*s", length > 0 ? length : 1, path);
}

/* A temporary file needs its directory, which make's machine may have although this one lacks it. */
static void use_missing_parent(struct watch *watch, const char *path) {
  struct resolved parent = {0};
  parent_of(path, parent.path);
  if (access(parent.path, F_OK) != 0) use_resolved(watch, parent.path, &parent);
}

/*
 * Saves a shared file that is about to be overwritten or removed. Returns false if it has not. The line may then go on only if the file is
 * one that it writes in every run. Object files are never saved, because that would slow down each rebuild.
 */
static bool save(struct watch *watch, const struct change *change) {
  const bool is_object = watch->compiles && (change->is_target || is_listed("*.o", change->file.path));
  if (!is_object && save_file(watch, change->file.path)) return true;
  if (!change->is_target && !watch->compiles) refuse(watch, change);
  return false;
}

/* Makes the file the line's own. With `is_unique`, it does not matter whether make's machine has a file of this name. */
static void own(struct watch *watch, const struct change *change, enum record_type record, bool is_unique) {
  if (!is_local(change) || !is_unique) use_resolved(watch, change->path, &change->file);
  else use_missing_parent(watch, change->file.path);
  change->entry->flags |= PATH_OWNED | (is_local(change) ? PATH_LOCAL : 0);
  if (is_local(change) || (change->file.mode != 0 && save(watch, change)) || watch->stopped != STAY_NONE) return;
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
    if ((change.entry->flags & PATH_ALIAS) && change.file.mode != 0) refuse(watch, &change);
    /* bash opens /dev/tty in this way at every start, only to check for a terminal. */
    if (change.file.is_virtual && (strcmp(path, "/dev/tty") != 0 || (flags & O_NONBLOCK) == 0)) use_virtual(watch, pid, change.file.path);
    return;
  }
  const bool exists = change.file.mode != 0;
  if ((exists ? is_exclusive || S_ISDIR(change.file.mode) : (flags & O_CREAT) == 0)) use_resolved(watch, path, &change.file);
  else if (exists && !S_ISREG(change.file.mode)) watch_stop(watch, STAY_MACHINE, change.file.path);
  else if ((flags & (O_APPEND | O_TRUNC | O_EXCL)) == O_APPEND && !is_local(&change) && !change.is_target) {
    /* Appends from several NFS clients overwrite each other. Only the log of a compiler's wrapper is taken to be no result. */
    if (!watch->may_log) refuse(watch, &change);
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

void change_link(struct watch *watch, pid_t pid, const char *from, const char *to) {
  struct change source, link;
  use_path(watch, pid, from, true);
  examine(watch, from, true, &source);
  examine(watch, to, false, &link);
  change_create(watch, to);
  if ((source.entry->flags & (PATH_OWNED | PATH_ALIAS)) != PATH_OWNED) link.entry->flags |= PATH_ALIAS;
}

void change_lock(struct watch *watch, const char *path) {
  if (is_ignored(watch, path)) return;
  report_add(watch, RECORD_LOCK, path);
  watch_stop(watch, STAY_MACHINE, path);
}

/* Returns true if the process is mkdir(1). Sets `accepts_existing` if it has the option -p. */
static bool is_mkdir(pid_t pid, bool *accepts_existing) {
  char path[32], words[4096] = "";
  snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  const ssize_t length = read(file, words, sizeof words - 1);
  close(file);
  for (const char *word = words; word < words + length; word += strlen(word) + 1)
    *accepts_existing |= word[0] == '-' && strchr(word, 'p') != NULL;
  return strcmp(last_part(words), "mkdir") == 0;
}

static bool holds_target(const struct watch *watch, const char *directory) {
  return strncmp(watch->target, directory, strlen(directory)) == 0 && watch->target[strlen(directory)] == '/';
}

void change_mkdir(struct watch *watch, pid_t pid, const char *path, mode_t mode) {
  struct change change;
  char parent[PATH_MAX];
  if (!examine(watch, path, false, &change)) return;
  parent_of(change.file.path, parent);
  /* mkdtemp(3) uses this mode. */
  const bool is_private = (mode & 0777) == 0700;
  bool accepts_existing = false;
  const bool is_utility = change.file.mode == 0 && is_mkdir(pid, &accepts_existing);
  const bool is_for_results = !is_utility && !watch->compiles && !holds_target(watch, change.file.path);
  if (change.file.mode != 0) use_resolved(watch, path, &change.file);
  else if (is_local(&change) || is_private || is_for_results || change.is_target || (path_entry(&watch->paths, parent)->flags & PATH_REMOVABLE)) {
    own(watch, &change, RECORD_CREATED, is_private);
    change.entry->flags |= PATH_REMOVABLE;
  }
  /* Other lines may already be using any other directory, so it cannot be removed again. A repeated line would then fail, or take another
   * branch if it has tested for the directory. libtool accepts an existing one. */
  else if (!watch->compiles && is_utility && (!accepts_existing || (change.entry->flags & PATH_MISSED))) refuse(watch, &change);
  else if (watch->compiles) change.entry->flags |= PATH_MADE;
}

/* A pipeline or a test driver can hide that a program had no space for its temporary file. */
static void check_space(struct watch *watch, const char *path) {
  struct statvfs space;
  if (statvfs(path, &space) == 0 && space.f_blocks > 0 && space.f_bavail == 0) watch_stop(watch, STAY_FAILED, path);
}

void change_remove(struct watch *watch, const char *path) {
  struct change change;
  if (examine(watch, path, false, &change)) {
    if (change.file.mode == 0) use_resolved(watch, path, &change.file);
    /* rustc lists and removes the temporary directories that it has created beside its results. */
    else if (S_ISDIR(change.file.mode) && (change.entry->flags & PATH_MADE)) change.entry->flags &= ~(unsigned)PATH_MADE;
    else if (!may_remove(watch, &change)) refuse(watch, &change);
    else save(watch, &change);
  } else if (change.entry->flags & PATH_LOCAL) check_space(watch, change.file.path);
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
  if (is_foreign || S_ISDIR(source.file.mode) || (flags & RENAME_EXCHANGE)) {
    refuse(watch, &source);
    return;
  }
  const bool is_examined = examine(watch, to, false, &destination);
  destination.entry->flags |= source.entry->flags & PATH_ALIAS;
  if (!is_examined || (destination.file.mode != 0 && (flags & RENAME_NOREPLACE))) return;
  if (destination.file.mode != 0 && (is_local(&destination) || (destination.entry->flags & PATH_READ))) refuse(watch, &destination);
  else if (!S_ISDIR(destination.file.mode)) own(watch, &destination, RECORD_CREATED, false);
}

void change_attributes(struct watch *watch, const char *path) {
  struct change change;
  if (!examine(watch, path, true, &change) && (change.entry->flags & PATH_ALIAS) == 0) return;
  use_resolved(watch, path, &change.file);
  if (change.file.mode != 0 && is_local(&change)) refuse(watch, &change);
  else if (change.file.mode != 0) save_attributes(watch, change.file.path);
}

void changes_finish(struct watch *watch) {
  /* A directory is older than its files, so it is empty when its turn comes. */
  for (const struct path_entry *entry = watch->paths.newest; entry != NULL; entry = entry->older)
    if ((entry->flags & PATH_LOCAL) && remove(entry->path) == 0) watch_stop(watch, STAY_LOCAL_WRITE, entry->path);
}
