#define _GNU_SOURCE
#include "terminal-leader.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/signals.h"

/* Returns the child's wait status. A signal can have arrived before the child existed, and is passed on. */
static int await_child(pid_t child) {
  sigset_t pending;
  sigpending(&pending);
  for (int number = SIGHUP; number <= SIGTERM; number++)
    if (sigismember(&pending, number)) kill(child, number);
  prctl(PR_SET_NAME, "job-terminal");
  int status;
  return waitpid(child, &status, 0) == child ? status : W_EXITCODE(255, 0);
}

static _Noreturn void end_like(int status) {
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  _exit(WEXITSTATUS(status));
}

bool terminal_leader_fork(void) {
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, NULL);
  const pid_t parent = fork();
  if (parent < 0) return false;
  if (parent > 0) {
    const int status = await_child(parent);
    /* Only the leader is in the foreground now, so no other process gets the SIGHUP. */
    tcsetpgrp(STDIN_FILENO, getpid());
    end_like(status);
  }
  const pid_t command = fork();
  if (command < 0) return false;
  if (command > 0) {
    /* With its parent in another session, the command's group is orphaned. The kernel then discards Ctrl-Z, which no shell could undo. */
    setsid();
    end_like(await_child(command));
  }
  return setpgid(0, 0) == 0 && tcsetpgrp(STDIN_FILENO, getpid()) == 0;
}
