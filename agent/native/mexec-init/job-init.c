#define _GNU_SOURCE
#include "job-init.h"

#include <dirent.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../common/leftovers.h"

static uint64_t microseconds(struct timeval time) { return (uint64_t)time.tv_sec * 1000000u + (uint64_t)time.tv_usec; }

/* Writes the command's exit status to a pipe. Init's own exit status cannot show a fatal signal, because PID 1 cannot kill itself. */
static void report(uint64_t status, const struct rusage *usage) {
  const struct init_report words = {status, microseconds(usage->ru_utime) + microseconds(usage->ru_stime), (uint64_t)usage->ru_maxrss};
  if (write(INIT_STATUS_FILE, &words, sizeof words) < 0) _exit(255);
}

/* /proc shows only the job. */
static enum remaining find_remaining(pid_t session) {
  if (waitpid(-1, NULL, WNOHANG) < 0) return REMAINS_NOTHING;
  DIR *processes = opendir("/proc");
  if (processes == NULL) return REMAINS_BACKGROUND;
  enum remaining remaining = REMAINS_NOTHING;
  for (const struct dirent *entry; remaining != REMAINS_BACKGROUND && (entry = readdir(processes)) != NULL;) {
    const pid_t pid = atoi(entry->d_name);
    if (pid > 1) remaining = getsid(pid) == session ? REMAINS_BACKGROUND : REMAINS_DAEMONS;
  }
  closedir(processes);
  return remaining;
}

/* For init, the PID -1 stands for all other processes in its namespace. */
static void forward(struct leftovers *left, const siginfo_t *signal, int64_t now_ms) {
  leftovers_signalled(left, signal->si_value.sival_int, now_ms);
  kill(-1, signal->si_value.sival_int);
}

static void await_command(pid_t command, struct leftovers *left, struct rusage *usage) {
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  sigaddset(&awaited, INIT_FORWARD_SIGNAL);
  for (;;) {
    int status;
    pid_t pid;
    while ((pid = wait4(-1, &status, WNOHANG, usage)) > 0 && pid != command) continue;
    if (pid == command) {
      leftovers_begin(left, status, 0);
      return;
    }
    siginfo_t signal;
    if (sigwaitinfo(&awaited, &signal) == INIT_FORWARD_SIGNAL) forward(left, &signal, 0);
  }
}

/* mexecd does the same for other jobs, but its state does not move with a job. The time is the sum of the pauses, because a move can change the clock. */
static void await_leftovers(pid_t command, struct leftovers *left) {
  sigset_t forwarded;
  sigemptyset(&forwarded);
  sigaddset(&forwarded, INIT_FORWARD_SIGNAL);
  for (int64_t now_ms = 0;;) {
    while (waitpid(-1, NULL, WNOHANG) > 0) continue;
    if (leftovers_settle(left, find_remaining(command), now_ms)) return;
    const int pause_ms = leftovers_pause_ms(left, now_ms);
    usleep((useconds_t)pause_ms * 1000);
    now_ms += pause_ms;
    for (siginfo_t signal; sigtimedwait(&forwarded, &signal, &(struct timespec){0}) > 0;) forward(left, &signal, now_ms);
  }
}

int init_main(int argc, char **argv) {
  if (getpid() != 1 || argc < 2) {
    fputs("mexec-init is started by mexecd; do not run it directly\n", stderr);
    return 2;
  }
  const pid_t command = atoi(argv[1]);
  const bool is_detached = argc > 2 && strcmp(argv[2], INIT_DETACHED_ARGUMENT) == 0;
  struct leftovers left = {.is_detached = is_detached, .is_output_open = !is_detached};
  struct rusage usage;
  prctl(PR_SET_NAME, "mexec-init");
  await_command(command, &left, &usage);
  await_leftovers(command, &left);
  report((uint64_t)left.status | (uint64_t)left.killed << INIT_KILLED_SHIFT, &usage);
  return 0;
}
