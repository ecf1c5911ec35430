#define _GNU_SOURCE
#include "changes.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "../common/words.h"
#include "name-test.h"
#include "ownership.h"
#include "save.h"
#include "uses.h"

/* A file that a system call is about to change. */
struct change {
  const char *path;
  struct resolved file;
  struct path_entry *entry;
  enum ownership ownership;
  bool is_private; /* the file or a directory above it has a random name */
};

static bool is_local(const struct change *change) { return change->file.shared_length == 0; }

static void parent_of(const char *path, char *parent) {
  const int length = (int)(strrchr(path, '/') - path);
  sprintf(parent, "%.*s", length > 0 ? length : 1, path);
}

/* Returns false if the change needs no examination: the file is ignored, or the line has already taken it. */
static bool examine(struct watch *watch, const char *path, bool follow, struct change *change) {
  char parent[PATH_MAX];
  use_pending(watch);
  resolve(watch, path, follow, &change->file);
  parent_of(change->file.path, parent);
  change->path = path;
  change->entry = path_entry(&watch->paths, change->file.path);
  change->is_private = (change->entry->flags | path_entry(&watch->paths, parent)->flags) & PATH_PRIVATE;
  change->ownership = change->is_private || is_local(change) ? OWN_TEMPORARY : ownership_of(watch, change->file.path);
  if (change->ownership == OWN_TARGET) watch->target_opener = 0;
  if (change->file.is_virtual || (change->entry->flags & PATH_OWNED)) return false;
  /* Undo has to know all files in a private directory to remove it. */
  return change->is_private || (!is_disposable(watch, path) && !is_disposable(watch, change->file.path));
}

static enum stay reason_for(const struct change *change) { return is_local(change) ? STAY_LOCAL_WRITE : STAY_IN_PLACE; }

static void refuse(struct watch *watch, const struct change *change) { watch_stop(watch, reason_for(change), change->file.path); }

/* A temporary file needs its directory, which make's machine may have although this one lacks it. */
static void use_missing_parent(struct watch *watch, const char *path) {
  struct resolved parent = {0};
  parent_of(path, parent.path);
  if (access(parent.path, F_OK) != 0) use_resolved(watch, parent.path, &parent);
}

/* Lets the line change the file freely from now on. */
static void take(struct watch *watch, const struct change *change) {
  if (is_local(change) && change->is_private) use_missing_parent(watch, change->file.path);
  else use_resolved(watch, change->path, &change->file);
  change->entry->flags |= PATH_OWNED | (change->is_private ? PATH_PRIVATE : 0);
  if (change->ownership == OWN_TEMPORARY) change->entry->flags |= is_local(change) ? PATH_LOCAL : PATH_SHARED_TEMPORARY;
}

void change_temporary_space(struct watch *watch, const char *directory) {
  struct statvfs space;
  process_entry(watch, watch->caller)->flags |= PROCESS_HAS_TEMPORARY;
  /* A shell continues after a redirection has failed. */
  if (statvfs(directory, &space) == 0 && ((space.f_flag & ST_RDONLY) || (space.f_files > 0 && space.f_favail == 0)))
    watch_stop(watch, STAY_TEMPORARY, directory);
}

static void create(struct watch *watch, const struct change *change) {
  if (change->ownership == OWN_NOT) {
    refuse(watch, change);
    return;
  }
  take(watch, change);
  if (is_local(change)) {
    char parent[PATH_MAX];
    parent_of(change->file.path, parent);
    change_temporary_space(watch, parent);
    return;
  }
  report_add(watch, RECORD_CREATED, change->file.path);
  /* If this node fails, make's machine must already know what to undo. It knows the target, and a compiler overwrites its files anyway. */
  if (change->ownership == OWN_TEMPORARY) report_flush();
}

/* Handles an exclusive creation, which is a lock or a claim unless the name is random. */
static void create_private(struct watch *watch, pid_t pid, struct change *change, enum stay stay) {
  if (!change->is_private && !name_test_offer(watch, pid, change->file.path, stay)) return;
  change->is_private = true;
  change->ownership = OWN_TEMPORARY;
  create(watch, change);
}

/* A change of the content would also appear under the other names. */
static bool has_other_names(const struct change *change) {
  struct stat status;
  return lstat(change->file.path, &status) == 0 && status.st_nlink > 1;
}

/* Returns false if undo could not restore the file. */
static bool save(const struct watch *watch, const struct change *change) {
  if (save_file(watch, change->file.path)) return true;
  if (change->ownership != OWN_TARGET || !watch->has_target_copy) return false;
  report_add(watch, RECORD_COPIED, change->file.path);
  return true;
}

/* Handles a change that depends on the old content. The node's copy could be lost with the node, so make's machine needs one too. */
static void edit(struct watch *watch, const struct change *change) {
  const bool may_edit = change->ownership == OWN_TARGET && watch->has_target_copy && !has_other_names(change);
  if (may_edit && save(watch, change)) take(watch, change);
  else refuse(watch, change);
}

/* Handles the overwriting or removal of a file. `record` describes the undo for a file that is not saved. */
static void replace(struct watch *watch, const struct change *change, enum record_type record) {
  if (change->ownership == OWN_NOT || change->ownership == OWN_TEMPORARY || S_ISDIR(change->file.mode)) refuse(watch, change);
  else if ((change->entry->flags & PATH_READ) && change->ownership != OWN_MODULE) edit(watch, change);
  else {
    const bool is_object = watch->compiles && is_object_file(change->file.path), is_saved = !is_object && save(watch, change);
    if (!is_saved && !is_object && change->ownership == OWN_TARGET) watch_stop(watch, STAY_UNSAVED, change->file.path);
    else if (!is_saved) report_add(watch, record, change->file.path);
    take(watch, change);
  }
}

/* Returns true if the line is going to change a file that it has not taken. A call that is going to fail only looks the path up. */
static bool takes_effect(struct watch *watch, const char *path, bool follow, bool must_exist, struct change *change) {
  if (!examine(watch, path, follow, change)) return false;
  if ((change->file.mode != 0) == must_exist) return true;
  use_resolved(watch, path, &change->file);
  return false;
}

void change_open(struct watch *watch, pid_t pid, const char *path, int flags) {
  struct change change;
  const bool is_exclusive = (flags & (O_CREAT | O_EXCL)) == (O_CREAT | O_EXCL);
  if (!examine(watch, path, !is_exclusive, &change)) {
    /* ccache then sets the mode through the descriptor, whose path no longer shows a symbolic link to the cache. */
    if (is_exclusive) change.entry->flags |= PATH_OWNED;
    /* bash opens /dev/tty in this way at every start, only to check for a terminal. */
    if (change.file.is_virtual && (strcmp(path, "/dev/tty") != 0 || (flags & O_NONBLOCK) == 0)) use_virtual(watch, pid, change.file.path);
    return;
  }
  const bool exists = change.file.mode != 0, appends = (flags & (O_APPEND | O_TRUNC | O_EXCL)) == O_APPEND;
  if (change.ownership == OWN_TARGET && (flags & (O_TRUNC | O_EXCL)) == 0 && (exists || (flags & O_CREAT))) watch->target_opener = pid;
  /* Whether another recipe's file exists decides nothing, because that can change before the call runs. */
  if (is_exclusive && (change.ownership == OWN_NOT || is_local(&change))) create_private(watch, pid, &change, reason_for(&change));
  else if (exists ? is_exclusive || S_ISDIR(change.file.mode) : (flags & O_CREAT) == 0 && change.ownership != OWN_NOT)
    use_resolved(watch, path, &change.file);
  else if (exists && !S_ISREG(change.file.mode)) watch_stop(watch, STAY_MACHINE, change.file.path);
  else if (exists && strcmp(change.file.path, watch->command_file) == 0 && !has_other_names(&change)) take(watch, &change);
  /* A file to which a line appends may be a log of several recipes, whatever its name. */
  else if (appends && !change.is_private && (exists || change.ownership != OWN_TARGET)) refuse(watch, &change);
  else if (!exists) create(watch, &change);
  else if (access(change.file.path, W_OK) != 0 || has_other_names(&change)) refuse(watch, &change);
  else if (flags & O_TRUNC) replace(watch, &change, RECORD_TRUNCATED);
  else edit(watch, &change);
}

void change_create(struct watch *watch, const char *path) {
  struct change change;
  if (!examine(watch, path, false, &change)) return;
  if (change.file.mode == 0 || change.ownership == OWN_NOT) create(watch, &change);
  else use_resolved(watch, path, &change.file);
}

/* A later run would take a discarded attempt's entry for its own result. A missing entry only costs a compilation. */
static void note_cache_entry(struct watch *watch, const char *path) {
  struct resolved file;
  resolve(watch, path, false, &file);
  if ((!is_in_ccache(path) && !is_in_ccache(file.path)) || strcmp(last_part(path), "stats") == 0) return;
  if (file.shared_length == 0) path_entry(&watch->paths, file.path)->flags |= PATH_CACHED;
  else report_add(watch, RECORD_CREATED, file.path);
  report_flush();
}

void change_link(struct watch *watch, const char *from, const char *to) {
  struct change source;
  note_cache_entry(watch, to);
  /* The line could change another's file through the new name. */
  if (takes_effect(watch, from, true, true, &source)) refuse(watch, &source);
  else change_create(watch, to);
}

void change_lock(struct watch *watch, pid_t pid, const char *path) {
  /* gcc locks the coverage notes that it writes. */
  const bool is_notes = is_listed("*.gcno", path) && ownership_of(watch, path) == OWN_OUTPUT;
  if (is_notes || is_ignored(watch, path)) return;
  if (pid == watch->target_opener && strcmp(path, watch->target) == 0) report_add(watch, RECORD_UNWRITTEN, path);
  watch_stop(watch, STAY_MACHINE, path);
}

bool change_mkdir(struct watch *watch, pid_t pid, const char *path) {
  struct change change;
  if (!examine(watch, path, false, &change) && (change.entry->flags & (PATH_OWNED | PATH_PRIVATE)) != PATH_OWNED) return true;
  /* Undo has to remove the directory if its parent is private. */
  if (!is_local(&change) && !change.is_private && is_libtool_directory(watch, change.file.path)) return true;
  if (change.file.mode == 0) create_private(watch, pid, &change, is_local(&change) ? STAY_LOCAL_WRITE : STAY_DIRECTORY);
  /* The directory may be a lock that its holder has removed since it was cached. */
  else if (access(change.file.path, F_OK) != 0) refuse(watch, &change);
  else use_resolved(watch, path, &change.file);
  return change.file.mode == 0;
}

/* A pipeline or a test driver can hide that a program had no space for its temporary file. */
static void check_space(struct watch *watch, const char *path) {
  struct statvfs space;
  if (statvfs(path, &space) == 0 && space.f_blocks > 0 && space.f_bavail == 0) watch_stop(watch, STAY_FAILED, path);
}

void change_remove(struct watch *watch, const char *path) {
  struct change change;
  if (takes_effect(watch, path, false, true, &change)) replace(watch, &change, RECORD_CREATED);
  else if (change.entry->flags & PATH_LOCAL) check_space(watch, change.file.path);
  change.entry->flags &= ~(unsigned)PATH_DIRECTORY;
}

void change_rename(struct watch *watch, const char *from, const char *to, unsigned flags) {
  struct change source, destination;
  /* Another line could find the entry before undo removes it, and a build that is killed undoes nothing. */
  if (is_in_ccache(from) && is_ccache_entry(to)) withhold_file(watch, from);
  note_cache_entry(watch, to);
  /* The paths of the files in a renamed directory would no longer be known. */
  if (takes_effect(watch, from, false, true, &source) || S_ISDIR(source.file.mode) || (flags & RENAME_EXCHANGE)) refuse(watch, &source);
  else if (source.file.mode == 0 || !examine(watch, to, false, &destination)) return;
  else if (destination.file.mode == 0) create(watch, &destination);
  else if ((flags & RENAME_NOREPLACE) == 0 && !S_ISDIR(destination.file.mode)) replace(watch, &destination, RECORD_CREATED);
}

void change_attributes(struct watch *watch, const char *path) {
  struct change change;
  if (takes_effect(watch, path, true, true, &change)) edit(watch, &change);
}

void changes_finish(struct watch *watch, bool has_succeeded) {
  struct stat status;
  /* A directory is older than its files, so it is empty when its turn comes. */
  for (const struct path_entry *entry = watch->paths.newest; entry != NULL; entry = entry->older) {
    /* This node does not learn whether the attempt counts. */
    if (entry->flags & PATH_CACHED) unlink(entry->path);
    if ((entry->flags & (PATH_LOCAL | PATH_SHARED_TEMPORARY)) == 0 || lstat(entry->path, &status) != 0) continue;
    if (has_succeeded) watch_stop(watch, entry->flags & PATH_LOCAL ? STAY_LOCAL_WRITE : STAY_IN_PLACE, entry->path);
    if (entry->flags & PATH_LOCAL) remove(entry->path);
  }
}
