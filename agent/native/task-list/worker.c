#define _GNU_SOURCE
#include "worker.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/run.h"
#include "../client/signals.h"
#include "../client/terminal.h"
#include "../mexecd/endpoint.h"
#include "../mexecd/process.h"
#include "tasks.h"

/* After the shell has exited, its other processes have this long to finish their output. mexecd allows the same on a node. */
#define LINGER_MS 1000

#define PARENT_DEATH_SIGNAL SIGRTMAX

static void kill_task(int number) {
  (void)number;
  kill(0, SIGKILL);
}

static _Noreturn void refuse(struct run_loss *loss, const char *action) {
  snprintf(loss->reason, sizeof loss->reason, "cannot %s: %s", action, strerror(errno));
  loss->lost = true;
  _exit(STATUS_FAILED);
}

/* Copies one chunk to the log. Returns its length, 0 at the end of the output, or -1 if the log is incomplete. */
static ssize_t copy_output(int output) {
  static char bytes[CHUNK];
  const ssize_t length = read(output, bytes, sizeof bytes);
  for (ssize_t at = 0, wrote; at < length; at += wrote)
    if ((wrote = write(STDOUT_FILENO, bytes + at, (size_t)(length - at))) < 0) return -1;
  return length;
}

/* Copies the shell's output until it has exited. Returns false if the log is incomplete. */
static bool follow_shell(pid_t shell, int output, int exits, int *status) {
  struct pollfd files[2] = {{.fd = output, .events = POLLIN}, {.fd = exits, .events = POLLIN}};
  int64_t deadline = -1;
  ssize_t copied = 1;
  while (copied > 0) {
    if (deadline < 0 && waitpid(shell, status, WNOHANG) == shell) deadline = monotonic_ms() + LINGER_MS;
    const int64_t left = deadline - monotonic_ms();
    if (deadline >= 0 && left <= 0) break;
    if (poll(files, 2, deadline < 0 ? -1 : (int)left) <= 0) continue;
    struct signalfd_siginfo exited;
    if (files[1].revents != 0 && read(exits, &exited, sizeof exited) < 0) continue;
    if (files[0].revents != 0) copied = copy_output(output);
  }
  /* A slow file server can use up the time while the shell's last output is still in the pipe. */
  int unread = 0;
  if (copied > 0) ioctl(output, FIONREAD, &unread);
  while (unread > 0 && copied > 0) unread -= (int)(copied = copy_output(output));
  close(output);
  if (deadline < 0) waitpid(shell, status, 0);
  return copied >= 0;
}

/* NFS reports a refused write only when the file is closed. */
static bool close_log(void) { return close(STDOUT_FILENO) == 0; }

/* Runs the task on this machine as a node would. Its output is a pipe, so that `>/dev/stderr` cannot truncate the log and a full disk
 * fails the task. The worker stays, so that the task ends if the list is killed. */
static int run_here(const struct run_options *options) {
  int ends[2], status = 0;
  run_watch_memory();
  if (pipe2(ends, O_CLOEXEC) != 0) refuse(options->loss, "create a pipe");
  const pid_t shell = fork();
  if (shell < 0) refuse(options->loss, "start a process");
  if (shell == 0) {
    dup2(ends[1], STDOUT_FILENO);
    dup2(ends[1], STDERR_FILENO);
    execve(options->arguments[0], options->arguments, options->environment != NULL ? options->environment : environ);
    say("cannot run %s: %s", options->arguments[0], strerror(errno));
    _exit(126);
  }
  close(ends[1]);
  /* Signals go to the whole process group, and only the task reacts to them. */
  sigset_t signals;
  sigfillset(&signals);
  sigdelset(&signals, PARENT_DEATH_SIGNAL);
  sigprocmask(SIG_SETMASK, &signals, NULL);
  sigemptyset(&signals);
  sigaddset(&signals, SIGCHLD);
  if (!follow_shell(shell, ends[0], signalfd(-1, &signals, 0), &status)) return STATUS_FAILED;
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  return WEXITSTATUS(status);
}

/* Keeps the output of the previous attempt in NAME.old, so that a log never mixes two attempts. */
static int create_log(const char *path) {
  char old[PATH_MAX];
  const int flags = O_WRONLY | O_CREAT | O_EXCL | O_APPEND, file = open(path, flags, 0666);
  if (file >= 0 || errno != EEXIST) return file;
  snprintf(old, sizeof old, "%.*s.old", (int)(strrchr(path, '.') - path), path);
  return rename(path, old) == 0 ? open(path, flags, 0666) : -1;
}

/* Returns the first word that is no assignment. The agent learns the memory use of jobs under this name, which would otherwise be "sh". */
static const char *program_of(const char *command) {
  static char name[64];
  while (command[strcspn(command, "= \t")] == '=') {
    command += strcspn(command, " \t");
    command += strspn(command, " \t");
  }
  const char *end = command + strcspn(command, " \t"), *slash = memrchr(command, '/', (size_t)(end - command));
  const char *start = slash == NULL ? command : slash + 1;
  snprintf(name, sizeof name, "%.*s", (int)(end - start), start);
  return name[0] == '\0' ? NULL : name;
}

static _Noreturn void work(struct run_options *options, pid_t parent, const char *log, sigset_t mask) {
  setsid();
  signal(PARENT_DEATH_SIGNAL, kill_task);
  prctl(PR_SET_PDEATHSIG, PARENT_DEATH_SIGNAL);
  if (getppid() != parent) _exit(STATUS_FAILED);
  /* A task inherits no descriptors on a node, and gets none here either. */
  process_close_files(STDERR_FILENO + 1);
  sigdelset(&mask, PARENT_DEATH_SIGNAL);
  sigprocmask(SIG_SETMASK, &mask, NULL);
  const int file = create_log(log);
  if (file < 0) refuse(options->loss, "create its log");
  dup2(file, STDOUT_FILENO);
  dup2(file, STDERR_FILENO);
  close(file);
  close(STDIN_FILENO);
  if (open("/dev/null", O_RDONLY) != STDIN_FILENO) refuse(options->loss, "open /dev/null");
  const int status = run_command(options);
  _exit(close_log() ? status : STATUS_FAILED);
}

pid_t worker_start(struct run_options options, const char *command, const char *log, const sigset_t *mask) {
  /* The child needs a copy, because it does not inherit the list. */
  static char line[MAX_LINE_BYTES + 1];
  strcpy(line, command);
  options.arguments = (char *[]){"/bin/sh", "-c", line, NULL};
  options.command = program_of(line);
  options.run_here = run_here;
  options.loss->lost = false;
  options.loss->node[0] = options.loss->nodes[0] = options.loss->reason[0] = '\0';
  const pid_t parent = getpid(), worker = fork();
  if (worker == 0) work(&options, parent, log, *mask);
  return worker;
}

void worker_signal(pid_t worker, int number) {
  /* A new worker has no process group yet. */
  if (kill(-worker, number) != 0) kill(worker, number);
}
