#define _GNU_SOURCE
#include "signals.h"

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "terminal.h"

static const int forwarded[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGTSTP, SIGCONT, SIGWINCH};
#define FORWARDED (sizeof forwarded / sizeof *forwarded)

static volatile sig_atomic_t arrived[65];
static volatile sig_atomic_t any_arrived;

static void on_signal(int number) {
  arrived[number] = 1;
  any_arrived = 1;
}

uint64_t signals_ignored(void) {
  uint64_t ignored = 0;
  for (int i = 1; i < 65; i++) {
    struct sigaction action;
    if (sigaction(i, NULL, &action) == 0 && action.sa_handler == SIG_IGN) ignored |= (uint64_t)1 << (i - 1);
  }
  return ignored;
}

uint64_t signals_blocked(void) {
  uint64_t blocked = 0;
  sigset_t set;
  sigprocmask(SIG_SETMASK, NULL, &set);
  for (int i = 1; i < 65; i++)
    if (sigismember(&set, i) == 1) blocked |= (uint64_t)1 << (i - 1);
  return blocked;
}

void signals_catch(void) {
  for (size_t i = 0; i < FORWARDED; i++) {
    struct sigaction action = {0}, before;
    sigaction(forwarded[i], NULL, &before);
    /* Do not forward a signal that was ignored when mexec started (as with nohup), because the job ignores it too. */
    if (before.sa_handler == SIG_IGN && forwarded[i] != SIGCONT && forwarded[i] != SIGWINCH) continue;
    action.sa_handler = on_signal;
    sigaction(forwarded[i], &action, NULL);
  }
  signal(SIGPIPE, SIG_IGN);
  /* With SIGTTIN ignored, reading the terminal from the background fails with EIO instead of stopping mexec. */
  signal(SIGTTIN, SIG_IGN);
  signal(SIGTTOU, SIG_IGN);
}

void signals_put_back(uint64_t ignored) {
  const int ours[] = {SIGPIPE, SIGTTIN, SIGTTOU};
  for (size_t i = 0; i < sizeof ours / sizeof *ours; i++)
    if (!(ignored >> (ours[i] - 1) & 1)) signal(ours[i], SIG_DFL);
  for (size_t i = 0; i < FORWARDED; i++) {
    struct sigaction action;
    sigaction(forwarded[i], NULL, &action);
    if (action.sa_handler == on_signal) signal(forwarded[i], SIG_DFL);
  }
  /* Act on the signals that were caught but not forwarded, because the exec of the command would lose them. */
  signals_suffer();
}

int signals_poll(struct pollfd *files, nfds_t count, int timeout) {
  /* Block the signals until ppoll starts, so that a signal that arrives just after the check of any_arrived is not missed. */
  sigset_t held, before;
  sigemptyset(&held);
  for (size_t i = 0; i < FORWARDED; i++) sigaddset(&held, forwarded[i]);
  sigprocmask(SIG_BLOCK, &held, &before);
  const struct timespec time = {.tv_sec = timeout / 1000, .tv_nsec = timeout % 1000 * 1000000L}, now = {0};
  const int ready = ppoll(files, count, any_arrived ? &now : timeout >= 0 ? &time : NULL, &before);
  sigprocmask(SIG_SETMASK, &before, NULL);
  return ready;
}

int signals_next(void) {
  any_arrived = 0;
  for (size_t i = 0; i < FORWARDED; i++) {
    if (!arrived[forwarded[i]]) continue;
    arrived[forwarded[i]] = 0;
    return forwarded[i];
  }
  return 0;
}

void signals_suffer(void) {
  if (!any_arrived) return;
  any_arrived = 0;
  for (size_t i = 0; i < FORWARDED; i++) {
    if (!arrived[forwarded[i]] || forwarded[i] == SIGWINCH || forwarded[i] == SIGCONT) continue;
    /* If the signal only suspends this process (SIGTSTP), this code runs on after SIGCONT. The signal must then count as handled. */
    arrived[forwarded[i]] = 0;
    terminal_restore();
    signal(forwarded[i], SIG_DFL);
    raise(forwarded[i]);
  }
}

_Noreturn void signals_die_by(int number) {
  const struct rlimit none = {0, 0};
  /* Any useful core dump is on the node that ran the command, so mexec must not write its own. */
  setrlimit(RLIMIT_CORE, &none);
  signal(number, SIG_DFL);
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, number);
  sigprocmask(SIG_UNBLOCK, &set, NULL);
  raise(number);
  _exit(128 + number);
}
