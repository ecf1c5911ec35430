#define _GNU_SOURCE
#include "process-tree.h"

#include <dirent.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../common/wire.h"
#include "detach.h"

static struct buffer excluded;

static size_t count_of(const struct buffer *pids) { return pids->length / sizeof(pid_t); }

static pid_t pid_at(const struct buffer *pids, size_t index) { return ((const pid_t *)pids->data)[index]; }

static bool contains(const struct buffer *pids, pid_t pid) {
  for (size_t i = 0; i < count_of(pids); i++)
    if (pid_at(pids, i) == pid) return true;
  return false;
}

/* This check is much cheaper than reading /proc, and is all that most jobs need. */
static bool has_children(void) { return waitid(P_ALL, 0, &(siginfo_t){0}, WEXITED | WNOHANG | WNOWAIT) == 0; }

/* A detached job that the job has submitted is no part of it. */
static void add_children(struct buffer *pids, pid_t parent) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/task", parent);
  DIR *threads = opendir(path);
  if (threads == NULL) return;
  for (const struct dirent *thread; (thread = readdir(threads)) != NULL;) {
    snprintf(path, sizeof path, "/proc/%d/task/%d/children", parent, atoi(thread->d_name));
    FILE *list = fopen(path, "re");
    if (list == NULL) continue;
    for (pid_t child; fscanf(list, "%d", &child) == 1;)
      if (!contains(&excluded, child) && !detach_is_background(child)) buffer_add(pids, &child, sizeof child);
    fclose(list);
  }
  closedir(threads);
}

/* Returns the job's processes, parents first. The list is complete before any is signalled, so that a handler can still start programs. */
static struct buffer list_processes(void) {
  struct buffer pids = {0};
  if (has_children()) add_children(&pids, getpid());
  for (size_t i = 0; i < count_of(&pids); i++) add_children(&pids, pid_at(&pids, i));
  return pids;
}

void process_tree_exclude_children(void) {
  if (has_children()) add_children(&excluded, getpid());
}

void process_tree_exclude(pid_t child) { buffer_add(&excluded, &child, sizeof child); }

bool process_tree_signal(int number, pid_t skipped_group) {
  const struct buffer pids = list_processes();
  bool has_reached = false;
  for (size_t i = 0; needs_running_processes(number) && i < count_of(&pids); i++) kill(pid_at(&pids, i), SIGCONT);
  for (size_t i = 0; i < count_of(&pids); i++)
    if (getpgid(pid_at(&pids, i)) != skipped_group) has_reached |= kill(pid_at(&pids, i), number) == 0;
  free(pids.data);
  return has_reached;
}

void process_tree_pause_daemons(void) {
  const struct buffer pids = list_processes();
  for (size_t i = 0; i < count_of(&pids); i++)
    if (getsid(pid_at(&pids, i)) != getsid(0)) kill(pid_at(&pids, i), SIGSTOP);
  free(pids.data);
}

bool process_tree_has(pid_t pid) {
  const struct buffer pids = list_processes();
  const bool is_found = contains(&pids, pid);
  free(pids.data);
  return is_found;
}

enum remaining process_tree_remaining(pid_t session) {
  const struct buffer pids = list_processes();
  enum remaining remaining = count_of(&pids) == 0 ? REMAINS_NOTHING : REMAINS_DAEMONS;
  for (size_t i = 0; i < count_of(&pids); i++)
    if (getsid(pid_at(&pids, i)) == session) remaining = REMAINS_BACKGROUND;
  free(pids.data);
  return remaining;
}
