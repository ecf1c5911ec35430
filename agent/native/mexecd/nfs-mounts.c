#define _GNU_SOURCE
#include "nfs-mounts.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/sysmacros.h>

#include "../common/wire.h"

/* Decodes the octal escapes with which the kernel writes white space and backslashes. */
static char *unescape(char *path) {
  char *to = path;
  for (const char *from = path; *from != '\0'; to++) {
    const bool escaped = from[0] == '\\' && strspn(from + 1, "01234567") >= 3;
    *to = escaped ? (char)((from[1] - '0') << 6 | (from[2] - '0') << 3 | (from[3] - '0')) : *from;
    from += escaped ? 4 : 1;
  }
  *to = '\0';
  return path;
}

static unsigned long flags_of(char *options) {
  static const struct { const char *name; unsigned long flag; } known[] = {
      {"ro", MS_RDONLY}, {"nosuid", MS_NOSUID}, {"nodev", MS_NODEV}, {"noexec", MS_NOEXEC}, {"sync", MS_SYNCHRONOUS}};
  unsigned long flags = 0;
  for (const char *option; (option = strsep(&options, ",")) != NULL;)
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
      if (strcmp(option, known[i].name) == 0) flags |= known[i].flag;
  return flags;
}

/* The images mount the root, or the directory of the root file, read-only below /run. It never changes while the node runs. */
static bool is_node_root(const struct mount_point *point) {
  return strcmp(point->path, "/") == 0 || ((point->flags & MS_RDONLY) && strncmp(point->path, "/run/", 5) == 0);
}

/* Parses a line of mountinfo: ID PARENT MAJOR:MINOR ROOT PATH OPTIONS [TAGS...] - TYPE SOURCE OPTIONS. */
static bool parse_mount(char *line, struct mount_point *point) {
  char *rest = strstr(line, " - "), *fields[6];
  unsigned major, minor;
  if (rest == NULL) return false;
  rest += 3;
  for (int i = 0; i < 6; i++) fields[i] = strsep(&line, " ");
  const char *type = strsep(&rest, " ");
  strsep(&rest, " ");
  if (fields[5] == NULL || rest == NULL || sscanf(fields[2], "%u:%u", &major, &minor) != 2) return false;
  point->path = must(strdup(unescape(fields[4])));
  point->device = makedev(major, minor);
  point->flags = (flags_of(fields[5]) & ~(unsigned long)MS_RDONLY) | flags_of(strsep(&rest, "\n"));
  point->shared = (strcmp(type, "nfs") == 0 || strcmp(type, "nfs4") == 0) && !is_node_root(point);
  return true;
}

bool mount_table_update(struct mount_table *table) {
  if (table->source != NULL) {
    struct pollfd change = {.fd = fileno(table->source), .events = POLLPRI};
    if (poll(&change, 1, 0) <= 0) return false;
    rewind(table->source);
  } else {
    table->source = fopen("/proc/self/mountinfo", "re");
    if (table->source == NULL) return false;
  }
  while (table->count > 0) free(table->points[--table->count].path);
  char *line = NULL;
  for (size_t size = 0; getline(&line, &size, table->source) > 0;) {
    table->points = must(realloc(table->points, (table->count + 1) * sizeof *table->points));
    if (parse_mount(line, &table->points[table->count])) table->count++;
  }
  free(line);
  return true;
}

const struct mount_point *mount_containing(const struct mount_table *table, const char *path) {
  const struct mount_point *found = NULL;
  size_t longest = 0;
  for (size_t i = 0; i < table->count; i++) {
    const char *mount = table->points[i].path;
    const size_t length = mount[1] == '\0' ? 0 : strlen(mount);
    if (length < longest || strncmp(mount, path, length) != 0 || (path[length] != '/' && path[length] != '\0')) continue;
    found = &table->points[i];
    longest = length;
  }
  return found;
}

/* Each mount in mountstats begins with "device SOURCE mounted on PATH", and NFS adds "OPERATION: CALLS SENDS TIMEOUTS SENT RECEIVED". */
uint64_t mount_received_bytes(const char *path) {
  FILE *statistics = fopen("/proc/self/mountstats", "re");
  if (statistics == NULL) return 0;
  uint64_t total = 0, bytes;
  bool ours = false;
  char *line = NULL;
  for (size_t size = 0; getline(&line, &size, statistics) > 0;) {
    char *mount = strstr(line, " mounted on ");
    if (mount != NULL) {
      mount += strlen(" mounted on ");
      ours = strcmp(unescape(strsep(&mount, " ")), path) == 0;
    } else if (ours && sscanf(line, " %*[A-Z_]: %*u %*u %*u %*u %" SCNu64, &bytes) == 1) total += bytes;
  }
  free(line);
  fclose(statistics);
  return total;
}
