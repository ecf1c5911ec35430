#define _GNU_SOURCE
#include "activity.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct task {
  char state;
  pid_t parent;
};

/* Both fields are 0 if the thread has ended. */
static struct task read_task(pid_t pid, pid_t thread) {
  char path[64], text[256] = "";
  struct task task = {0};
  snprintf(path, sizeof path, "/proc/%d/task/%d/stat", pid, thread);
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return task;
  const char *name_end = read(file, text, sizeof text - 1) > 0 ? strrchr(text, ')') : NULL;
  close(file);
  if (name_end != NULL) sscanf(name_end, ") %c %d", &task.state, &task.parent);
  return task;
}

static bool is_working(pid_t pid, int thread) {
  const char state = read_task(pid, thread).state;
  return state == 'R' || state == 'D';
}

/* The clients of docker and sccache sleep while their servers use the CPUs. A socket that the whole build has inherited does not count. */
static bool is_connection(pid_t pid, int descriptor) {
  char path[64];
  struct stat status, own;
  snprintf(path, sizeof path, "/proc/%d/fd/%d", pid, descriptor);
  if (stat(path, &status) != 0 || !S_ISSOCK(status.st_mode)) return false;
  /* A shell moves its standard descriptors to other numbers during a redirection. */
  const int inherited[] = {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO, descriptor};
  for (size_t i = 0; i < sizeof inherited / sizeof *inherited; i++)
    if (fstat(inherited[i], &own) == 0 && own.st_dev == status.st_dev && own.st_ino == status.st_ino) return false;
  return true;
}

/* Returns true if the test holds for a number in /proc/PID/NAME. A process that cannot be examined, as under sudo, counts too. */
static bool has_any(pid_t pid, const char *name, bool (*test)(pid_t pid, int number)) {
  char path[64];
  bool found = false;
  snprintf(path, sizeof path, "/proc/%d/%s", pid, name);
  DIR *directory = opendir(path);
  if (directory == NULL) return read_task(pid, pid).state != 'Z';
  for (const struct dirent *entry; !found && (entry = readdir(directory)) != NULL;)
    found = entry->d_name[0] != '.' && test(pid, atoi(entry->d_name));
  closedir(directory);
  return found;
}

/* Returns the innermost line that has started the process, or NULL. Not every kernel lists the children of a process. */
static struct running *line_above(struct driver *driver, pid_t pid) {
  struct running *line = NULL;
  /* PID 2 is the parent of the kernel's threads. */
  while (pid > 2 && pid != driver->make && (line = line_of(driver, pid)) == NULL) pid = read_task(pid, pid).parent;
  return line;
}

void activity_sample(struct driver *driver) {
  DIR *processes = opendir("/proc");
  for (unsigned i = 0; i < driver->running_count; i++) driver->running[i].is_active = processes == NULL;
  if (processes == NULL) return;
  for (const struct dirent *entry; (entry = readdir(processes)) != NULL;) {
    const pid_t pid = atoi(entry->d_name);
    struct running *line = line_above(driver, pid);
    if (line == NULL || line->is_active || line->choice == CHOICE_AWAY || line->choice == CHOICE_WAIT) continue;
    line->is_active = has_any(pid, "task", is_working) || has_any(pid, "fd", is_connection);
  }
  closedir(processes);
}
