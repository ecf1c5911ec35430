/* Undoes the changes of an attempt in the shared directories. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../mpwatch/report.h"
#include "attempt.h"

#define OUTDATED_SECONDS 1

/* The fields of RECORD_SAVED and RECORD_ATTRIBUTES. */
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

static void restore_attributes(const struct saved *saved) {
  if (!S_ISLNK(saved->mode)) chmod(saved->path, saved->mode & 07777);
  /* Other lines may have changed a directory since. */
  if (!S_ISDIR(saved->mode)) utimensat(AT_FDCWD, saved->path, saved->times, AT_SYMLINK_NOFOLLOW);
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
static void outdate(const char *path) { utimensat(AT_FDCWD, path, (struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_sec = OUTDATED_SECONDS}}, 0); }

static bool restore_file(const char *first, const char *record) {
  const struct saved saved = read_saved(record);
  size_t length;
  char *bytes = content_of(first, record, &length);
  const bool is_restored = restore_content(&saved, bytes, length);
  if (is_restored) restore_attributes(&saved);
  else {
    fprintf(stderr, "mpmake: cannot restore %s after a discarded attempt on a node: %s\n", saved.path, strerror(errno));
    outdate(saved.path);
  }
  free(bytes);
  return is_restored;
}

/* The records of a node that has failed may be missing. A target that an earlier line of the recipe has written must not be lost. */
static void undo_target(const char *target, const struct attempt *attempt) {
  struct stat now;
  const struct stat *before = &attempt->target_before;
  if (lstat(target, &now) != 0 || S_ISDIR(now.st_mode)) return;
  if (attempt->had_target && now.st_mtim.tv_sec == before->st_mtim.tv_sec && now.st_mtim.tv_nsec == before->st_mtim.tv_nsec && now.st_size == before->st_size) return;
  if (!attempt->had_target || now.st_ino != before->st_ino) unlink(target);
  else outdate(target);
}

void attempt_undo(const struct line *line, const struct attempt *attempt) {
  const char *first = (const char *)attempt->records.data, *lock = "";
  bool is_restored = true;
  /* The records are taken from the last to the first, so that a directory is empty when its turn comes. */
  for (const char *record = first == NULL ? NULL : first + attempt->records.length; (record = record_before(first, record)) != NULL;) {
    if (record[0] == RECORD_LOCK) lock = record + 1;
    if (record[0] == RECORD_CREATED && strcmp(record + 1, lock) != 0) remove(record + 1);
    if (record[0] == RECORD_TRUNCATED && truncate(record + 1, 0) == 0) outdate(record + 1);
    if (record[0] == RECORD_SAVED) is_restored &= restore_file(first, record);
    if (record[0] == RECORD_ATTRIBUTES) restore_attributes((struct saved[]){read_saved(record)});
  }
  if (!attempt->is_complete && attempt->loss->node[0] != '\0') undo_target(line->target, attempt);
  if (!is_restored) _exit(1);
}

bool is_intact(const char *target) {
  struct stat status;
  return lstat(target, &status) == 0 && (stat(target, &status) != 0 || status.st_mtim.tv_sec != OUTDATED_SECONDS);
}
