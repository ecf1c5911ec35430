#define _GNU_SOURCE
#include "witness.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../mexecd/process.h"
#include "process-tree.h"

/* A witness that has been stopped does not reply. */
#define REPLY_MS 1000

static int channel = -1;
static pid_t witness;

/* `pkill mexec` must not look like a signal to the group, so the witness takes another name. */
static void rename_process(char **arguments) {
  static const char name[] = "job-witness";
  char *first = program_invocation_name, *last = arguments[0];
  while (*++arguments != NULL) last = *arguments;
  prctl(PR_SET_NAME, name);
  if (last > first) strncpy(first, name, (size_t)(last - first) + strlen(last));
}

/* Replies to each signal number with the sender of that pending signal, or -1. */
static _Noreturn void serve(int file, char **arguments) {
  rename_process(arguments);
  dup2(file, STDIN_FILENO);
  process_close_files(STDOUT_FILENO);
  for (int number; read(STDIN_FILENO, &number, sizeof number) == sizeof number;) {
    sigset_t wanted;
    siginfo_t pending;
    sigemptyset(&wanted);
    sigaddset(&wanted, number);
    const pid_t sender = sigtimedwait(&wanted, &pending, &(struct timespec){0}) == number ? pending.si_pid : -1;
    if (write(STDIN_FILENO, &sender, sizeof sender) < 0) break;
  }
  _exit(0);
}

void witness_start(char **arguments) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return;
  witness = fork();
  if (witness == 0) serve(ends[1], arguments);
  process_tree_exclude(witness);
  close(ends[1]);
  channel = ends[0];
}

void witness_stop(void) {
  if (witness > 0 && waitpid(witness, NULL, WNOHANG) == 0 && kill(witness, SIGKILL) == 0) waitpid(witness, NULL, 0);
  witness = 0;
}

bool witness_has_seen(const siginfo_t *signal) {
  pid_t sender;
  while (recv(channel, &sender, sizeof sender, MSG_DONTWAIT) > 0) continue;
  const bool has_replied = send(channel, &signal->si_signo, sizeof signal->si_signo, MSG_NOSIGNAL) > 0 &&
                           poll(&(struct pollfd){.fd = channel, .events = POLLIN}, 1, REPLY_MS) == 1 &&
                           recv(channel, &sender, sizeof sender, 0) == sizeof sender;
  return has_replied ? sender == signal->si_pid : signal->si_code > 0;
}
