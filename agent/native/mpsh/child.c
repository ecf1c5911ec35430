#define _GNU_SOURCE
#include "child.h"

#include <errno.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/signals.h"

static const int passed[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
#define PASSED_COUNT (sizeof passed / sizeof *passed)

#define FIRST_CHECK_SECONDS 2
#define LAST_CHECK_SECONDS 16

static volatile sig_atomic_t waited_for, interruption;

static void pass_on(int number) {
  interruption = number;
  kill(waited_for, number);
}

int child_interruption(void) { return interruption; }

/* Returns true if the child has ended within this time. SIGCHLD is blocked. */
static bool ends_within(pid_t child, time_t seconds, const sigset_t *signals) {
  siginfo_t ended = {0};
  while (waitid(P_PID, (id_t)child, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid == 0)
    if (sigtimedwait(signals, NULL, &(struct timespec){.tv_sec = seconds}) < 0 && errno == EAGAIN) return false;
  return true;
}

static void supervise(pid_t child, bool (*is_futile)(const void *context), const void *context) {
  sigset_t signals, before;
  sigemptyset(&signals);
  sigaddset(&signals, SIGCHLD);
  sigprocmask(SIG_BLOCK, &signals, &before);
  for (time_t seconds = FIRST_CHECK_SECONDS; !ends_within(child, seconds, &signals); seconds *= seconds < LAST_CHECK_SECONDS ? 2 : 1) {
    if (!is_futile(context)) continue;
    kill(child, SIGTERM);
    break;
  }
  sigprocmask(SIG_SETMASK, &before, NULL);
}

int child_run(int (*run)(const void *context), bool (*is_futile)(const void *context), const void *context) {
  struct sigaction before[PASSED_COUNT];
  int status = 0;
  sigset_t blocked, mask;
  sigemptyset(&blocked);
  for (size_t i = 0; i < PASSED_COUNT; i++) sigaddset(&blocked, passed[i]);
  sigprocmask(SIG_BLOCK, &blocked, &mask);
  const pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    sigprocmask(SIG_SETMASK, &mask, NULL);
    _exit(run(context));
  }
  waited_for = child;
  for (size_t i = 0; i < PASSED_COUNT; i++) {
    sigaction(passed[i], NULL, &before[i]);
    if (child > 0 && before[i].sa_handler != SIG_IGN) sigaction(passed[i], &(struct sigaction){.sa_handler = pass_on}, NULL);
  }
  sigprocmask(SIG_SETMASK, &mask, NULL);
  if (child > 0 && is_futile != NULL) supervise(child, is_futile, context);
  while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {}
  for (size_t i = 0; i < PASSED_COUNT; i++) sigaction(passed[i], &before[i], NULL);
  return child > 0 ? status : W_EXITCODE(126, 0);
}

_Noreturn void end_as(int status) {
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  _exit(WEXITSTATUS(status));
}
