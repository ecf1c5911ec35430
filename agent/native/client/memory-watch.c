/* Explains an out-of-memory kill of a command that runs on the user's own node. mexec has become the command by then, so a separate
 * process waits for its end. */
#define _GNU_SOURCE
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "run.h"
#include "terminal.h"
#include "../common/node-limits.h"
#include "../mexecd/process.h"

#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif

/* Finds the file that counts the kills in this process's cgroup. Fails inside a mexec job, for which mexecd gives the notice. */
static bool find_events(char *path, size_t size) {
  char group[PATH_MAX / 2] = "";
  FILE *file = fopen("/proc/self/cgroup", "re");
  if (file == NULL) return false;
  const bool found = fscanf(file, "0::%2047[^\n]", group) == 1;
  fclose(file);
  snprintf(path, size, "/sys/fs/cgroup%s/memory.events", group);
  return found && strstr(group, "/mexec.") == NULL;
}

static _Noreturn void watch_command(int command, const char *events, uint64_t kills_before) {
  char host[HOST_NAME_MAX + 1] = "?";
  /* The watcher keeps only standard error, so that it holds no pipe, terminal session or mount of the command. */
  setsid();
  dup2(command, STDIN_FILENO);
  close(STDOUT_FILENO);
  process_close_files(3);
  struct pollfd ended = {.fd = STDIN_FILENO, .events = POLLIN};
  if (chdir("/") != 0 || poll(&ended, 1, -1) != 1 || cgroup_number(events, "oom_kill ") == kills_before) _exit(0);
  gethostname(host, sizeof host - 1);
  say("%s: out of memory: the kernel killed one of your processes while this job ran", host);
  _exit(0);
}

void run_watch_memory(void) {
  char events[PATH_MAX];
  if (access(NODE_LIMITS_FILE, F_OK) != 0 || !find_events(events, sizeof events)) return;
  const int command = (int)syscall(SYS_pidfd_open, getpid(), 0);
  if (command < 0) return;
  const uint64_t kills_before = cgroup_number(events, "oom_kill ");
  /* The second fork hides the watcher from a command that waits for all its children. */
  const pid_t child = command > STDERR_FILENO ? fork() : -1;
  if (child == 0) {
    if (fork() == 0) watch_command(command, events, kills_before);
    _exit(0);
  }
  if (child > 0) waitpid(child, NULL, 0);
  close(command);
}
