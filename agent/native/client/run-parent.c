/* Runs a command at home as a child of mexec, which so learns how it ends. To its caller, mexec behaves like the command. */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../mexecd/endpoint.h"
#include "../task-list/local-task.h"
#include "detach.h"
#include "own-job.h"
#include "process-tree.h"
#include "run.h"
#include "terminal.h"
#include "witness.h"

/* Only a command that runs this long gets a witness, so that short ones do not pay for it. The later checks are ever further apart. */
#define FIRST_CHECK_MS 20

struct command {
  const struct run_options *options;
  pid_t pid;
  int start_error;
  bool has_ended, timed_out, is_asked_to_stop;
  bool is_shell_job; /* mexec leads a process group of its own on a terminal */
  int64_t started_ms, check_ms, deadline_ms;
  struct leftovers left;
};

/* vfork is faster than fork, and lets the child return the error of its exec. */
static void start(struct command *command, const sigset_t *mask, sighandler_t on_child) {
  static volatile int error;
  char **const arguments = command->options->arguments;
  const pid_t parent = getpid(), pid = vfork();
  if (pid == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(STATUS_FAILED);
    if (command->options->detach) setsid();
    signal(SIGCHLD, on_child);
    sigprocmask(SIG_SETMASK, mask, NULL);
    execvp(arguments[0], arguments);
    error = errno;
    _exit(errno == ENOENT ? 127 : 126);
  }
  command->pid = pid;
  command->start_error = pid < 0 ? errno : error;
}

static bool has_own_group(const struct command *command) { return getpgid(command->pid) == command->pid; }

/* A program such as timeout creates a process group. Without mexec it would lead the shell's job already, and keep the terminal. */
static void pass_terminal(const struct command *command) {
  if (!command->is_shell_job || !has_own_group(command) || !terminal_is_ours()) return;
  if (tcsetpgrp(STDIN_FILENO, command->pid) == 0) kill(-command->pid, SIGCONT);
}

/* A terminal's window and, with --tty, its keys concern only its foreground, as on a node. The job's own signals go where it has sent them. */
static bool is_for_whole_job(const struct command *command, const siginfo_t *signal) {
  if (signal->si_signo == SIGWINCH) return false;
  return signal->si_code > 0 ? !command->options->tty : !process_tree_has(signal->si_pid);
}

static void pass_signal(struct command *command, const siginfo_t *signal) {
  const int number = signal->si_signo == SIGTSTP && command->options->detach ? SIGSTOP : signal->si_signo;
  const bool is_for_group = witness_has_seen(signal);
  if (number == SIGTSTP || number == SIGCONT) command->is_asked_to_stop = number == SIGTSTP;
  if (signal->si_pid == command->pid) return;
  if (number == SIGCONT) pass_terminal(command);
  if (is_for_whole_job(command, signal)) {
    /* After Ctrl-C or a hang-up, background work runs on, as it does without mexec. */
    if (!is_for_group && signal->si_code <= 0) leftovers_signalled(&command->left, number, monotonic_ms());
    process_tree_signal(number, is_for_group ? getpgrp() : 0);
  } else if (command->has_ended) return;
  else if (has_own_group(command)) kill(is_for_group ? -command->pid : command->pid, number);
  else if (!is_for_group) kill(command->pid, number);
}

static bool holds_shells_terminal(const struct command *command) {
  const pid_t foreground = command->is_shell_job && getsid(0) != getpid() ? tcgetpgrp(STDIN_FILENO) : -1;
  return foreground == getpid() || foreground == command->pid;
}

/* Lets the shell see that its job has stopped. The sender of a SIGSTOP, such as a debugger, would continue only the command. In the
 * foreground, mexec stops anyway, because the terminal would be dead after a command has suspended itself. */
static void stop_too(const struct command *command, int number) {
  sigset_t signals;
  sigpending(&signals);
  if (command->options->detach || sigismember(&signals, SIGCONT)) return;
  if (number == SIGSTOP && !command->is_asked_to_stop && !holds_shells_terminal(command)) return;
  if (command->is_asked_to_stop) process_tree_pause_daemons();
  sigemptyset(&signals);
  sigaddset(&signals, number);
  raise(number);
  sigprocmask(SIG_UNBLOCK, &signals, NULL);
  sigprocmask(SIG_BLOCK, &signals, NULL);
}

static void reap_children(struct command *command) {
  pid_t pid;
  for (int status; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
    if (pid != command->pid || command->has_ended) continue;
    command->has_ended = !WIFSTOPPED(status);
    if (command->has_ended) leftovers_begin(&command->left, status, monotonic_ms());
    else stop_too(command, WSTOPSIG(status));
  }
}

static void check_times(struct command *command) {
  const int64_t now = monotonic_ms();
  if (now >= command->check_ms) {
    if (command->check_ms == command->started_ms + FIRST_CHECK_MS) witness_start(command->options->arguments);
    pass_terminal(command);
    command->check_ms = command->is_shell_job ? 2 * now - command->started_ms : INT64_MAX;
  }
  if (now < command->deadline_ms || command->timed_out) return;
  witness_stop();
  process_tree_signal(SIGTERM, 0);
  command->timed_out = true;
  command->check_ms = INT64_MAX;
  command->deadline_ms = now + GRACE_PERIOD_MS;
}

/* A job that has timed out or was stopped lasts until all its processes have ended, or their time is over. */
static bool is_over(struct command *command) {
  const int64_t now = monotonic_ms();
  if (command->timed_out) return now >= command->deadline_ms || !process_tree_signal(0, 0);
  if (!command->has_ended || !command->left.is_stopped) return command->has_ended;
  if (leftovers_settle(&command->left, process_tree_signal(0, 0) ? REMAINS_DAEMONS : REMAINS_NOTHING, now)) return true;
  command->check_ms = now + leftovers_pause_ms(&command->left, now);
  command->deadline_ms = INT64_MAX;
  return false;
}

/* mexec stops together with its command, and must still enforce the time limit. */
static void continue_after(int64_t ms) {
  int timer;
  struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGCONT};
  const struct itimerspec time = {.it_value = {ms / 1000, ms % 1000 * 1000000}};
  /* These are raw system calls, because glibc before 2.34 has the functions in another library. */
  if (syscall(SYS_timer_create, CLOCK_MONOTONIC, &event, &timer) == 0) syscall(SYS_timer_settime, timer, 0, &time, NULL);
}

static void follow(struct command *command, const sigset_t *all) {
  while (!is_over(command)) {
    siginfo_t signal;
    const int64_t until_ms = command->check_ms < command->deadline_ms ? command->check_ms : command->deadline_ms;
    const int64_t left_ms = until_ms - monotonic_ms(), wait_ms = left_ms < 0 ? 0 : left_ms > INT_MAX ? INT_MAX : left_ms;
    const int number = sigtimedwait(all, &signal, &(struct timespec){wait_ms / 1000, wait_ms % 1000 * 1000000});
    if (number > 0 && number != SIGCHLD && signal.si_code != SI_TIMER) pass_signal(command, &signal);
    reap_children(command);
    if (!command->has_ended) check_times(command);
  }
  const bool kills = command->timed_out || command->left.killed != KILLED_NOTHING;
  for (int pass = 0; kills && pass < KILL_PASSES && process_tree_signal(SIGKILL, 0); pass++) {
    poll(NULL, 0, KILL_PAUSE_MS);
    reap_children(command);
  }
  witness_stop();
}

/* The other end of a pipe must see when the command closes it. Standard error remains for messages, and a terminal for pass_terminal. */
static void close_files(struct command *command) {
  struct stat output;
  const bool is_piped = fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode);
  command->is_shell_job = !is_piped && getpgrp() == getpid() && isatty(STDIN_FILENO);
  if (!command->is_shell_job) close(STDIN_FILENO);
  close(STDOUT_FILENO);
  own_job_close_files();
}

int run_as_parent(const struct run_options *options) {
  struct command command = {.options = options};
  char **const own_environment = environ, failure[PATH_MAX];
  sigset_t all, mask;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, &mask);
  /* As the parent of the command's orphans, mexec keeps them within the reach of mkill and --timeout. */
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  memory_kills_begin();
  own_job_begin();
  own_job_export(options);
  process_tree_exclude_children();
  start(&command, &mask, signal(SIGCHLD, SIG_DFL));
  if (options->environment != NULL) environ = own_environment;
  if (command.pid < 0) return own_job_refuse("cannot start a process: %s", strerror(command.start_error));
  close_files(&command);
  command.started_ms = monotonic_ms();
  command.check_ms = options->detach ? INT64_MAX : command.started_ms + FIRST_CHECK_MS;
  command.deadline_ms = options->timeout_ms > 0 ? command.started_ms + options->timeout_ms : INT64_MAX;
  if (options->timeout_ms > 0) continue_after(options->timeout_ms);
  follow(&command, &all);
  const int status = command.left.status;
  snprintf(failure, sizeof failure, "cannot run %s: %s", options->arguments[0], strerror(command.start_error));
  const char *killed = leftovers_notice(command.left.killed);
  const char *reason = command.start_error != 0 ? failure : memory_kills_notice();
  if (reason == NULL) reason = killed;
  /* The one line about a detached job's failure includes the reason. */
  if (!options->detach || (status == 0 && !command.timed_out)) {
    if (command.start_error != 0) say("%s", failure);
    memory_kills_say();
    if (killed != NULL) say("%s", killed);
    if (command.timed_out) say("job %s timed out", own_job_name());
  }
  return own_job_end((struct job_end){.status = status, .timed_out = command.timed_out, .reason = reason});
}
