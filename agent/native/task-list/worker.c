#define _GNU_SOURCE
#include "worker.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "../client/terminal.h"
#include "../mexecd/process.h"
#include "bash-features.h"
#include "local-task.h"

/* The worker needs a copy of its command, because it does not inherit the list. */
static char line[MAX_LINE_BYTES + 1];

/* A node kills a remote task when the worker's connection closes. */
static void kill_task(int number) {
  (void)number;
  local_task_kill();
  kill(0, SIGKILL);
}

void worker_refuse(struct run_loss *loss, const char *action) {
  snprintf(loss->reason, sizeof loss->reason, "cannot %s: %s", action, strerror(errno));
  loss->lost = true;
  _exit(STATUS_FAILED);
}

/* Every task would fail in a removed directory, so the list stops instead. */
static void check_directory(const struct run_options *options) {
  char path[PATH_MAX];
  const bool is_absolute = options->directory != NULL && options->directory[0] == '/';
  if (!is_absolute && getcwd(path, sizeof path) == NULL) worker_refuse(options->loss, "find the working directory");
}

/* Keeps the output of the previous attempt in NAME.old, so that a log never mixes two attempts. */
static int create_log(const char *path) {
  char old[PATH_MAX];
  const int flags = O_WRONLY | O_CREAT | O_EXCL | O_APPEND, file = open(path, flags, 0666);
  if (file >= 0 || errno != EEXIST) return file;
  snprintf(old, sizeof old, "%.*s.old", (int)(strrchr(path, '.') - path), path);
  return rename(path, old) == 0 ? open(path, flags, 0666) : -1;
}

static _Noreturn void work(struct run_options *options, const struct list_shell *shell, pid_t parent, const char *log, sigset_t mask) {
  setsid();
  /* The name of a detached list would mark its tasks as jobs of their own. */
  prctl(PR_SET_NAME, "mexec");
  signal(WORKER_KILL_SIGNAL, kill_task);
  prctl(PR_SET_PDEATHSIG, WORKER_KILL_SIGNAL);
  if (getppid() != parent) _exit(STATUS_FAILED);
  /* A task inherits no descriptors on a node, and gets none here either. */
  process_close_files(STDERR_FILENO + 1);
  sigdelset(&mask, WORKER_KILL_SIGNAL);
  sigprocmask(SIG_SETMASK, &mask, NULL);
  check_directory(options);
  const int file = create_log(log);
  if (file < 0) worker_refuse(options->loss, "create its log");
  dup2(file, STDOUT_FILENO);
  dup2(file, STDERR_FILENO);
  close(file);
  close(STDIN_FILENO);
  if (open("/dev/null", O_RDONLY) != STDIN_FILENO) worker_refuse(options->loss, "open /dev/null");
  int status = run_command(options);
  const char *missed = status == 0 ? bash_command_missed(shell, line, log) : NULL;
  if (missed != NULL) {
    say("the task has failed, because %s needs bash; start the list with #!/bin/bash, or use --shell bash", missed);
    status = 127;
  }
  /* NFS reports a refused write only when the file is closed. */
  if (close(STDOUT_FILENO) != 0) options->loss->output_error = errno;
  _exit(options->loss->output_error == 0 ? status : STATUS_FAILED);
}

pid_t worker_start(struct run_options options, const struct list_shell *shell, const struct task *task, const char *log, const sigset_t *mask) {
  strcpy(line, task->command);
  options.arguments = shell_arguments(shell, line, task->needs_bash, false);
  options.run_here = local_task_run;
  options.loss->lost = options.loss->timed_out = false;
  options.loss->output_error = 0;
  options.loss->started_ms = 0;
  options.loss->moves = 0;
  options.loss->node[0] = options.loss->nodes[0] = options.loss->reason[0] = options.loss->warning[0] = '\0';
  const pid_t parent = getpid(), worker = fork();
  if (worker == 0) work(&options, shell, parent, log, *mask);
  return worker;
}

void worker_signal(pid_t worker, int number) {
  /* A new worker has no process group yet. */
  if (kill(-worker, number) != 0) kill(worker, number);
}

void worker_kill(pid_t worker) {
  kill(worker, WORKER_KILL_SIGNAL);
  kill(worker, SIGCONT);
}
