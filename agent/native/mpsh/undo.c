/* Undoes the changes of an attempt in the shared directories. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../mpwatch/report.h"
#include "attempt.h"

#define OUTDATED_SECONDS 1

/* The fields of RECORD_SAVED. */
struct saved {
  mode_t mode;
  ino_t inode;
  struct timespec times[2];
  const char *path;
};

static struct saved read_saved(const char *record) {
  struct saved saved = {.times = {{.tv_nsec = UTIME_OMIT}}};
  char *at;
  saved.mode = (mode_t)strtoul(record + 1, &at, 8);
  saved.inode = strtoull(at, &at, 10);
  saved.times[1].tv_sec = strtoll(at, &at, 10);
  saved.times[1].tv_nsec = strtol(at, &at, 10);
  saved.path = at + (*at == ' ');
  return saved;
}

static const char *record_before(const char *first, const char *record) {
  if (record == first) return NULL;
  const char *end = memrchr(first, '\0', (size_t)(record - first - 1));
  return end == NULL ? first : end + 1;
}

static int digit(char letter) { return letter <= '9' ? letter - '0' : letter - 'a' + 10; }

/* Decodes the records with the content of a saved file. The result is followed by a NUL. */
static char *content_of(const char *first, const char *record, size_t *length) {
  const char *start = record;
  for (const char *before; (before = record_before(first, start)) != NULL && before[0] == RECORD_CONTENT;) start = before;
  char *bytes = must(calloc(1, (size_t)(record - start) + 1));
  for (*length = 0; start < record; start += strlen(start) + 1)
    for (const char *at = start + 1; at[0] != '\0' && at[1] != '\0'; at += 2) bytes[(*length)++] = (char)(digit(at[0]) * 16 + digit(at[1]));
  return bytes;
}

static bool restore_attributes(const struct saved *saved) {
  if (!S_ISLNK(saved->mode) && chmod(saved->path, saved->mode & 07777) != 0) return false;
  return utimensat(AT_FDCWD, saved->path, saved->times, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool restore_content(const struct saved *saved, const char *bytes, size_t length) {
  struct stat now;
  /* A file that was overwritten in place keeps its inode, and so its other names. */
  if (S_ISREG(saved->mode) && lstat(saved->path, &now) == 0 && S_ISREG(now.st_mode) && now.st_ino == saved->inode) chmod(saved->path, now.st_mode | S_IWUSR);
  else remove(saved->path);
  if (S_ISLNK(saved->mode)) return symlink(bytes, saved->path) == 0;
  const int file = open(saved->path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  const bool has_written = file >= 0 && write(file, bytes, length) == (ssize_t)length;
  return file >= 0 && close(file) == 0 && has_written;
}

/* An overwritten file keeps its mode and its links, and is older than any prerequisite until it is written again. */
static bool outdate(const char *path) {
  return utimensat(AT_FDCWD, path, (struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_sec = OUTDATED_SECONDS}}, 0) == 0;
}

static bool report_failure(const char *action, const char *path) {
  fprintf(stderr, "mpmake: cannot %s %s after a discarded attempt on a node: %s\n", action, path, strerror(errno));
  outdate(path);
  return false;
}

/* A creation is recorded before its call, which may have failed. */
static bool remove_created(const char *path) {
  struct stat status;
  if (remove(path) == 0) return true;
  const int error = errno;
  if (lstat(path, &status) != 0 && (errno == ENOENT || errno == ENOTDIR || errno == ENAMETOOLONG)) return true;
  errno = error;
  return report_failure("remove", path);
}

/* Only the owner of a file can set its time back, so the file of another user is removed. */
static bool invalidate(const char *path) { return (truncate(path, 0) == 0 && outdate(path)) || remove_created(path); }

static bool restore(const struct saved *saved, const char *bytes, size_t length) {
  return (restore_content(saved, bytes, length) && restore_attributes(saved)) || report_failure("restore", saved->path);
}

static bool restore_recorded(const char *first, const char *record) {
  const struct saved saved = read_saved(record);
  size_t length;
  char *bytes = content_of(first, record, &length);
  const bool is_restored = restore(&saved, bytes, length);
  free(bytes);
  return is_restored;
}

struct file_state file_state_read(const char *path, long copy_bytes_most) {
  struct file_state state = {0};
  state.exists = lstat(path, &state.status) == 0;
  const bool copies = copy_bytes_most != NO_COPY && S_ISREG(state.status.st_mode) && state.status.st_uid == geteuid();
  const int file = copies ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) return state;
  if (fstat(file, &state.status) == 0 && state.status.st_size <= copy_bytes_most) {
    char *bytes = malloc((size_t)state.status.st_size + 1);
    if (bytes != NULL && read(file, bytes, (size_t)state.status.st_size + 1) == state.status.st_size) state.content = bytes;
    else free(bytes);
  }
  close(file);
  return state;
}

static bool is_same_time(struct timespec one, struct timespec other) { return one.tv_sec == other.tv_sec && one.tv_nsec == other.tv_nsec; }

static bool is_unchanged(const struct stat *before, const struct stat *now) {
  return is_same_time(now->st_mtim, before->st_mtim) && now->st_size == before->st_size && now->st_mode == before->st_mode;
}

static bool restore_copy(const char *path, const struct file_state *before) {
  const struct stat *old = &before->status;
  const struct saved saved = {old->st_mode, old->st_ino, {{.tv_nsec = UTIME_OMIT}, old->st_mtim}, path};
  return restore(&saved, before->content, (size_t)old->st_size);
}

/* The records of a node that has failed may be missing. What an earlier line of the recipe has written must not be lost. */
static bool undo_unrecorded(const char *path, const struct file_state *before) {
  /* Opening the file makes an NFS client fetch its current attributes. */
  const struct file_state now = file_state_read(path, 0);
  const struct stat *old = &before->status;
  free(now.content);
  if (S_ISDIR(now.status.st_mode) || is_unchanged(old, &now.status)) return true;
  if (before->content != NULL) return restore_copy(path, before);
  return (before->exists && now.status.st_ino == old->st_ino && outdate(path)) || remove_created(path);
}

void attempt_undo(const struct line *line, const struct attempt *attempt) {
  const char *first = (const char *)attempt->records.data, *unwritten = "";
  const struct originals *originals = attempt->originals;
  char command_file[PATH_MAX];
  struct stat status;
  bool is_undone = true;
  /* The records are taken from the last to the first, so that a directory is empty when its turn comes. */
  for (const char *record = first == NULL ? NULL : first + attempt->records.length; (record = record_before(first, record)) != NULL;) {
    if (record[0] == RECORD_UNWRITTEN && lstat(record + 1, &status) == 0 && status.st_size > 0) unwritten = record + 1;
    if (strcmp(record[0] == RECORD_SAVED ? read_saved(record).path : record + 1, unwritten) == 0) continue;
    if (record[0] == RECORD_CREATED) is_undone &= remove_created(record + 1);
    if (record[0] == RECORD_TRUNCATED) is_undone &= invalidate(record + 1);
    if (record[0] == RECORD_COPIED) is_undone &= restore_copy(line->target, &originals->target);
    if (record[0] == RECORD_SAVED) is_undone &= restore_recorded(first, record);
  }
  if (!attempt->is_complete && attempt->loss->node[0] != '\0') is_undone &= undo_unrecorded(line->target, &originals->target);
  command_file_of(line->target, command_file);
  if (originals->command_file.content != NULL) is_undone &= undo_unrecorded(command_file, &originals->command_file);
  if (!is_undone) _exit(1);
}

/* The path may meanwhile hold the entry of another attempt, which is still undecided. */
static void publish(const struct saved *saved, const char *path) {
  char opened[32];
  struct stat status;
  const int file = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
  if (file < 0) return;
  snprintf(opened, sizeof opened, "/proc/self/fd/%d", file);
  if (fstat(file, &status) == 0 && status.st_ino == saved->inode && is_same_time(status.st_mtim, saved->times[1])) chmod(opened, saved->mode & 0777);
  close(file);
}

void attempt_publish(const struct attempt *attempt) {
  FOR_EACH_RECORD(withheld, attempt) {
    if (withheld[0] != RECORD_WITHHELD) continue;
    const struct saved saved = read_saved(withheld);
    /* In a large cache, ccache moves a new entry once more. */
    FOR_EACH_RECORD(record, attempt)
      if (record > withheld && record[0] == RECORD_CREATED) publish(&saved, record + 1);
  }
}

bool is_intact(const char *target) {
  struct stat status;
  return lstat(target, &status) == 0 && (stat(target, &status) != 0 || status.st_mtim.tv_sec != OUTDATED_SECONDS);
}
