#define _GNU_SOURCE
#include "resident.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

char *read_small_file(int directory, const char *path, char *text, size_t size) {
  const int file = openat(directory, path, O_RDONLY | O_CLOEXEC);
  ssize_t length = file < 0 ? 0 : read(file, text, size - 1);
  if (file >= 0) close(file);
  if (length > 0 && text[length - 1] == '\n') length--;
  text[length < 0 ? 0 : length] = '\0';
  return text;
}

/* dprintf cannot be used, because glibc first asks for the file's position, and gives up when /dev/kmsg refuses that. */
bool write_small_file(int directory, const char *path, const char *text) {
  const int file = openat(directory, path, O_WRONLY | O_CLOEXEC);
  if (file < 0) return false;
  char line[258];
  const ssize_t written = write(file, line, (size_t)snprintf(line, sizeof line, "%.256s\n", text));
  close(file);
  return written > 0;
}

void become_resident(const char *name) {
  setsid();
  prctl(PR_SET_NAME, name);
  const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
  for (int stream = 0; stream <= 2; stream++) dup2(null, stream);
  /* Without systemd, the daemon starts in the agent's control group, whose limits must not apply to it. */
  if (access("/run/systemd/system", F_OK) != 0) write_small_file(AT_FDCWD, "/sys/fs/cgroup/cgroup.procs", "0");
  write_small_file(AT_FDCWD, "/proc/self/oom_score_adj", "-1000");
  setpriority(PRIO_PROCESS, 0, -20);
  mlockall(MCL_CURRENT | MCL_FUTURE);
}
