#define _GNU_SOURCE
#include "stray-signals.h"

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <unistd.h>

static pid_t mexecd;

/* A child inherits this handler until its exec, and can wait long for a file server before that. */
static void on_signal(int number, siginfo_t *information, void *context) {
  (void)context;
  const bool is_from_init = number == SIGTERM && information->si_pid == 1;
  if (getpid() == mexecd && !is_from_init) return;
  signal(number, SIG_DFL);
  kill(getpid(), number);
}

void stray_signals_ignore(void) {
  static const int ending[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGTSTP};
  const struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_RESTART};
  mexecd = getpid();
  for (size_t i = 0; i < sizeof ending / sizeof *ending; i++) sigaction(ending[i], &action, NULL);
  /* SIGKILL cannot be ignored, so the process takes a name that `pkill -9 mexec` does not match. */
  prctl(PR_SET_NAME, "job-daemon");
}
