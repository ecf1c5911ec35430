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

static volatile sig_atomic_t waited_for, interruption;

static void pass_on(int number) {
  interruption = number;
  kill(waited_for, number);
}

int child_interruption(void) { return interruption; }

int child_run(int (*run)(const void *context), const void *context) {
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
  while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {}
  for (size_t i = 0; i < PASSED_COUNT; i++) sigaction(passed[i], &before[i], NULL);
  return child > 0 ? status : W_EXITCODE(126, 0);
}

_Noreturn void end_as(int status) {
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  _exit(WEXITSTATUS(status));
}
