/*
 * The agent's jobs end with it, so silence alone is no reason to kill it: it may be waiting for the NFS root. A waiting process
 * is neither stopped nor does it use CPU time, and the guard acts only on these two signs.
 */
#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "watchdog.h"

enum { STOPPED_SECONDS = 20, SPINNING_SECONDS = 60 };

struct thread { char state; unsigned long long user_ticks, start_ticks; };

/* Reads fields 3, 14 and 22 of the main thread's stat file (proc_pid_stat(5)). */
static bool read_main_thread(pid_t pid, struct thread *thread) {
  char path[64], text[1024];
  snprintf(path, sizeof path, "%d/task/%d/stat", pid, pid);
  const char *fields = strrchr(read_small_file(directories.proc, path, text, sizeof text), ')');
  return fields != NULL && sscanf(fields, ") %c %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %llu %*s %*s %*s %*s %*s %*s %*s %llu", &thread->state,
                                  &thread->user_ticks, &thread->start_ticks) == 3;
}

static bool is_stopped(pid_t pid) {
  struct thread thread;
  return pid > 1 && read_main_thread(pid, &thread) && thread.state == 'T';
}

/* Returns the agent or one of its children, such as mexecd, if a signal has stopped it. Jobs are children of mexecd. */
static pid_t find_stopped(pid_t agent) {
  if (is_stopped(agent)) return agent;
  char path[64], text[1024], *rest = text;
  snprintf(path, sizeof path, "%d/task/%d/children", agent, agent);
  read_small_file(directories.proc, path, text, sizeof text);
  for (pid_t child; (child = (pid_t)strtol(rest, &rest, 10)) > 0;)
    if (is_stopped(child)) return child;
  return 0;
}

static void continue_stopped(pid_t agent, time_t now) {
  static pid_t stopped;
  static time_t since;
  const pid_t found = find_stopped(agent);
  if (found != stopped) since = now;
  stopped = found;
  if (stopped == 0 || now - since < STOPPED_SECONDS) return;
  kernel_log("continuing %s (process %d), which was stopped for %d s", stopped == agent ? "the agent" : "a helper of the agent", stopped,
             (int)(now - since));
  kill(stopped, SIGCONT);
  stopped = 0;
}

void guard_agent(time_t now) {
  static char last_pulse[64];
  static unsigned long long ticks_at_pulse;
  char pulse[sizeof last_pulse];
  pid_t pid;
  unsigned long long start_ticks;
  struct thread thread;
  /* The start time tells the agent from a later process with the same ID. */
  if (sscanf(read_small_file(directories.state, "agent-pulse", pulse, sizeof pulse), "%d %llu", &pid, &start_ticks) != 2 || pid <= 1 ||
      !read_main_thread(pid, &thread) || thread.start_ticks != start_ticks)
    return;
  continue_stopped(pid, now);
  if (strcmp(pulse, last_pulse) != 0) {
    strcpy(last_pulse, pulse);
    ticks_at_pulse = thread.user_ticks;
  } else if (thread.user_ticks >= ticks_at_pulse + SPINNING_SECONDS * (unsigned long long)sysconf(_SC_CLK_TCK)) {
    kernel_log("killing the agent (process %d), which computed for %d s without handling an event", pid, SPINNING_SECONDS);
    kill(pid, SIGKILL);
    ticks_at_pulse = thread.user_ticks;
  }
}
