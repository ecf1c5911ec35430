#define _GNU_SOURCE
#include "versions.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/wire.h"
#include "tasks.h"

#define DIGEST_LENGTH 32

uint64_t file_stamp(const char *path, bool asks_server) {
  struct statx status;
  if (statx(AT_FDCWD, path, asks_server ? AT_STATX_FORCE_SYNC : 0, STATX_BASIC_STATS, &status) != 0 || !S_ISREG(status.stx_mode)) return 0;
  const uint64_t fields[] = {status.stx_ino, status.stx_size, (uint64_t)status.stx_mtime.tv_sec, status.stx_mtime.tv_nsec,
                             (uint64_t)status.stx_ctime.tv_sec, status.stx_ctime.tv_nsec};
  const unsigned __int128 hash = hash_more(HASH_START, fields, sizeof fields);
  return (uint64_t)(hash ^ hash >> 64) | 1;
}

static void format_digest(unsigned __int128 hash, char version[VERSION_BYTES]) {
  snprintf(version, VERSION_BYTES, "%016" PRIx64 "%016" PRIx64, (uint64_t)(hash >> 64), (uint64_t)hash);
}

/* The size stands for a program that can be run but not read. */
static void digest_file(const char *path, const struct stat *status, char version[VERSION_BYTES]) {
  static uint8_t bytes[CHUNK];
  unsigned __int128 hash = HASH_START ^ (uint64_t)status->st_size;
  const int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  for (ssize_t length; file >= 0 && (length = read(file, bytes, sizeof bytes)) > 0;) hash = hash_more(hash, bytes, (size_t)length);
  if (file >= 0) close(file);
  format_digest(hash, version);
}

void version_of_text(const char *text, char version[VERSION_BYTES]) { format_digest(hash_more(HASH_START, text, strlen(text)), version); }

void version_of_program(const char *path, char version[VERSION_BYTES]) {
  struct stat status;
  strcpy(version, VERSION_MISSING);
  if (stat(path, &status) == 0 && S_ISREG(status.st_mode)) digest_file(path, &status, version);
}

void version_of_input(const char *path, uint64_t *budget, char version[VERSION_BYTES]) {
  struct stat status;
  strcpy(version, VERSION_MISSING);
  if (stat(path, &status) != 0 || !S_ISREG(status.st_mode)) return;
  strcpy(version, "-");
  if ((uint64_t)status.st_size <= *budget) {
    *budget -= (uint64_t)status.st_size;
    digest_file(path, &status, version);
  }
  const size_t length = strlen(version);
  snprintf(version + length, VERSION_BYTES - length, " %jd %jd.%09ld", (intmax_t)status.st_size, (intmax_t)status.st_mtim.tv_sec,
           status.st_mtim.tv_nsec);
}

bool version_has_digest(const char *version) { return strspn(version, "0123456789abcdef") == DIGEST_LENGTH; }

bool versions_differ(const char *left, const char *right) {
  if (version_has_digest(left) && version_has_digest(right)) return strncmp(left, right, DIGEST_LENGTH) != 0;
  const char *left_size = strchr(left, ' '), *right_size = strchr(right, ' ');
  return left_size != NULL && right_size != NULL ? strcmp(left_size, right_size) != 0 : strcmp(left, right) != 0;
}
