#define _GNU_SOURCE
#include "local-task.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/detach.h"
#include "../client/own-job.h"
#include "../client/process-tree.h"
#include "../client/run.h"
#include "../client/signals.h"
#include "../client/terminal.h"
#include "../mexecd/endpoint.h"
#include "worker.h"

struct shell {
  pid_t pid;
  int output; /* -1 after its end */
  int signals; /* a signalfd for SIGCHLD and the requests to end */
  bool has_exited;
  struct leftovers left;
  struct run_loss *loss;
};

/* Returns true if `visit` does so for any other process. It avoids opendir, which is not safe in a signal handler. */
static bool find_process(bool (*visit)(pid_t pid)) {
  _Alignas(struct dirent64) char entries[8192];
  const int directory = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const pid_t own = getpid();
  bool found = false;
  for (long length; !found && (length = syscall(SYS_getdents64, directory, entries, sizeof entries)) > 0;) {
    for (long at = 0; !found && at < length;) {
      const struct dirent64 *entry = (const struct dirent64 *)(entries + at);
      const pid_t pid = atoi(entry->d_name);
      found = pid > 0 && pid != own && visit(pid);
      at += entry->d_reclen;
    }
  }
  close(directory);
  return found;
}

/* P_ALL tests whether there is any child. */
static bool is_child(idtype_t type, pid_t pid) { return waitid(type, (id_t)pid, &(siginfo_t){0}, WEXITED | WNOHANG | WNOWAIT) == 0; }

static bool is_own_child(pid_t pid) { return is_child(P_PID, pid) && !detach_is_background(pid); }

static bool kill_if_child(pid_t pid) {
  if (is_own_child(pid)) kill(pid, SIGKILL);
  return false;
}

/* A signal to the process group would miss programs such as timeout, which create their own. */
void local_task_kill(void) {
  for (int pass = 0; pass < KILL_PASSES && is_child(P_ALL, 0) && find_process(is_own_child); pass++) {
    find_process(kill_if_child);
    poll(NULL, 0, KILL_PAUSE_MS);
    while (waitpid(-1, NULL, WNOHANG) > 0) continue;
  }
}

/* Copies one chunk to the log and returns its length. Closes the pipe at its end, or if the log cannot be written. */
static ssize_t copy_output(struct shell *shell) {
  static char bytes[CHUNK];
  const ssize_t length = read(shell->output, bytes, sizeof bytes);
  ssize_t wrote = 0;
  for (ssize_t at = 0; at < length && wrote >= 0; at += wrote) wrote = write(STDOUT_FILENO, bytes + at, (size_t)(length - at));
  if (length > 0 && wrote >= 0) return length;
  if (length != 0) shell->loss->output_error = errno;
  close(shell->output);
  shell->output = -1;
  return 0;
}

static void take_signals(struct shell *shell) {
  for (struct signalfd_siginfo received; read(shell->signals, &received, sizeof received) > 0;) {
    if (received.ssi_signo == SIGCHLD || (pid_t)received.ssi_pid != getppid()) continue;
    /* The list has signalled this process group, and programs such as timeout have their own. */
    leftovers_signalled(&shell->left, (int)received.ssi_signo, monotonic_ms());
    process_tree_signal((int)received.ssi_signo, getpgrp());
  }
  int status;
  for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
    if (pid != shell->pid || shell->has_exited) continue;
    shell->has_exited = true;
    leftovers_begin(&shell->left, status, monotonic_ms());
  }
}

/* Copies the output until the task is over. */
static void follow_shell(struct shell *shell) {
  for (int64_t check_ms = 0;;) {
    const int64_t now = monotonic_ms();
    if (shell->has_exited && now >= check_ms) {
      shell->left.is_output_open = shell->output >= 0;
      if (leftovers_settle(&shell->left, process_tree_remaining(getpid()), now)) return;
      check_ms = now + leftovers_pause_ms(&shell->left, now);
    }
    struct pollfd files[2] = {{.fd = shell->output, .events = POLLIN}, {.fd = shell->signals, .events = POLLIN}};
    if (poll(files, 2, shell->has_exited ? (int)(check_ms - now) : -1) <= 0) continue;
    if (files[0].revents != 0) copy_output(shell);
    if (files[1].revents != 0) take_signals(shell);
  }
}

/* A slow file server can use up the time while the task's last output is still in the pipe. */
static void copy_unread(struct shell *shell) {
  int unread = 0;
  if (shell->output >= 0) ioctl(shell->output, FIONREAD, &unread);
  while (unread > 0 && shell->output >= 0) unread -= (int)copy_output(shell);
}

/* The task's output is a pipe, so that `>/dev/stderr` cannot truncate the log and a full disk fails the task. */
int local_task_run(const struct run_options *options) {
  int ends[2];
  memory_kills_begin();
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  if (pipe2(ends, O_CLOEXEC) != 0) worker_refuse(options->loss, "create a pipe");
  struct shell shell = {.pid = fork(), .output = ends[0], .loss = options->loss};
  if (shell.pid < 0) worker_refuse(options->loss, "start a process");
  if (shell.pid == 0) {
    dup2(ends[1], STDOUT_FILENO);
    dup2(ends[1], STDERR_FILENO);
    own_job_export(options);
    execvp(options->arguments[0], options->arguments);
    say("cannot run %s: %s", options->arguments[0], strerror(errno));
    _exit(126);
  }
  close(ends[1]);
  /* Signals go to the whole process group, and only the task reacts to them. */
  sigset_t signals;
  sigfillset(&signals);
  sigdelset(&signals, WORKER_KILL_SIGNAL);
  sigprocmask(SIG_SETMASK, &signals, NULL);
  sigemptyset(&signals);
  for (int number = 1; number < NSIG; number++)
    if (number == SIGCHLD || is_request_to_end(number)) sigaddset(&signals, number);
  shell.signals = signalfd(-1, &signals, SFD_NONBLOCK);
  if (shell.signals < 0) worker_refuse(options->loss, "wait for a process");
  options->loss->started_ms = monotonic_ms();
  take_signals(&shell);
  follow_shell(&shell);
  local_task_kill();
  copy_unread(&shell);
  memory_kills_say();
  if (shell.left.killed != KILLED_NOTHING) say("%s", leftovers_notice(shell.left.killed));
  if (options->loss->output_error != 0) return STATUS_FAILED;
  if (WIFSIGNALED(shell.left.status)) signals_die_by(WTERMSIG(shell.left.status));
  return WEXITSTATUS(shell.left.status);
}
