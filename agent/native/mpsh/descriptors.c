#define _GNU_SOURCE
#include "descriptors.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../client/run.h"

bool is_read_by_parent(void) {
  struct stat ours, theirs;
  char path[64];
  if (fstat(STDOUT_FILENO, &ours) != 0 || !S_ISFIFO(ours.st_mode)) return false;
  snprintf(path, sizeof path, "/proc/%d/fd", getppid());
  DIR *files = opendir(path);
  if (files == NULL) return false;
  bool found = false;
  for (struct dirent *entry; !found && (entry = readdir(files)) != NULL;) {
    if (fstatat(dirfd(files), entry->d_name, &theirs, 0) != 0 || theirs.st_ino != ours.st_ino || theirs.st_dev != ours.st_dev) continue;
    /* The mode of the link in /proc shows how the file was opened: r-x is the read end. */
    struct stat link;
    found = fstatat(dirfd(files), entry->d_name, &link, AT_SYMLINK_NOFOLLOW) == 0 && (link.st_mode & S_IWUSR) == 0;
  }
  closedir(files);
  return found;
}

static bool is_pipe(int file) {
  struct stat status;
  return fstat(file, &status) == 0 && S_ISFIFO(status.st_mode);
}

bool has_jobserver(const struct build_setup *setup) {
  const char *last = NULL;
  int from, to;
  if (is_pipe(setup->jobserver[0]) && is_pipe(setup->jobserver[1])) return true;
  /* A makefile that sets -j has a jobserver of its own. */
  for (const char *at = getenv("MAKEFLAGS"); at != NULL && (at = strstr(at, "--jobserver-auth=")) != NULL; at++) last = at;
  return last != NULL && sscanf(last, "--jobserver-auth=%d,%d", &from, &to) == 2 && is_pipe(from) && is_pipe(to);
}

/* make gives its standard input to one recipe at a time, and an empty pipe to the others. */
static bool may_have_input(void) {
  struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
  return !run_is_null_device(STDIN_FILENO) && (poll(&input, 1, 0) != 1 || (input.revents & POLLIN) != 0);
}

bool reads_pipeline(const struct build_state *build) {
  struct stat status;
  return fstat(STDIN_FILENO, &status) == 0 && S_ISFIFO(status.st_mode) && status.st_ino != build->input && may_have_input();
}

bool list_inherited(char *list, size_t size) {
  DIR *files = opendir("/proc/self/fd");
  if (files == NULL) return false;
  size_t length = (size_t)snprintf(list, size, "%s", may_have_input() ? "0" : "");
  for (const struct dirent *entry; length < size && (entry = readdir(files)) != NULL;) {
    const int file = atoi(entry->d_name);
    if (file > STDERR_FILENO && file != dirfd(files)) length += (size_t)snprintf(list + length, size - length, " %d", file);
  }
  closedir(files);
  return length < size;
}
