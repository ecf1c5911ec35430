#define _GNU_SOURCE
#include "save.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* A record with this many bytes in hexadecimal fits into one atomic write. */
#define BYTES_PER_RECORD 2000

static void report_state(const struct watch *watch, enum record_type type, const char *path, const struct stat *status) {
  char text[PATH_MAX + 100];
  snprintf(text, sizeof text, "%o %llu %lld %ld %s", (unsigned)status->st_mode, (unsigned long long)status->st_ino, (long long)status->st_mtim.tv_sec, status->st_mtim.tv_nsec, path);
  report_add(watch, type, text);
  report_flush();
}

static void report_content(const struct watch *watch, const unsigned char *bytes, size_t length) {
  char text[2 * BYTES_PER_RECORD + 1];
  for (size_t at = 0; at < length;) {
    char *to = text;
    for (; at < length && to < text + 2 * BYTES_PER_RECORD; at++) {
      *to++ = "0123456789abcdef"[bytes[at] >> 4];
      *to++ = "0123456789abcdef"[bytes[at] & 15];
    }
    *to = '\0';
    report_add(watch, RECORD_CONTENT, text);
  }
}

static ssize_t read_file(const char *path, void *bytes, size_t size) {
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return -1;
  const ssize_t length = read(file, bytes, size);
  close(file);
  return length;
}

bool save_file(const struct watch *watch, const char *path) {
  static unsigned char bytes[SAVED_BYTES_MOST + 1];
  struct stat status;
  /* Only the owner of a file can set its time back. */
  if (lstat(path, &status) != 0 || status.st_size > SAVED_BYTES_MOST || status.st_uid != geteuid()) return false;
  const ssize_t length = S_ISLNK(status.st_mode) ? readlink(path, (char *)bytes, sizeof bytes) : S_ISREG(status.st_mode) ? read_file(path, bytes, sizeof bytes) : -1;
  if (length != status.st_size) return false;
  report_content(watch, bytes, (size_t)length);
  report_state(watch, RECORD_SAVED, path, &status);
  return true;
}

void withhold_file(const struct watch *watch, const char *path) {
  struct stat status;
  /* With ccache's hard_link, the line still needs the file under its other name. */
  if (lstat(path, &status) != 0 || !S_ISREG(status.st_mode) || status.st_nlink > 1 || (status.st_mode & S_IRUSR) == 0) return;
  if (chmod(path, status.st_mode & 0333) == 0) report_state(watch, RECORD_WITHHELD, path, &status);
}
