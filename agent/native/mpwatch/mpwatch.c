/*
 * Runs one recipe line on a node and observes it, because its text does not show which programs and files it is going to use. A seccomp
 * filter stops the line's processes at the system calls that name a file or a socket, and ptrace lets this process examine them.
 *
 * seccomp's user notification would be simpler, but a signal makes a waiting call fail with EINTR, and Linux 4.18 lacks it.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/signals.h"
#include "../common/wire.h"
#include "calls.h"
#include "changes.h"
#include "name-test.h"
#include "uses.h"

/* A line that waits for input makes no system calls, so the tracer also wakes at this interval. */
#define TICK_MICROSECONDS 200000
/* The processes that outlive the line's own get this many ticks to end, as `tee` in a process substitution does. */
#define LINGER_TICKS 5

static volatile sig_atomic_t has_ticked;

static void on_signal(int number) { has_ticked |= number == SIGALRM; }

static void resolve_target(struct watch *watch, const char *target) {
  char path[2 * PATH_MAX] = "";
  struct resolved resolved;
  if (target[0] == '\0' || (target[0] != '/' && getcwd(path, PATH_MAX) == NULL)) return;
  snprintf(path + strlen(path), PATH_MAX, "/%s", target);
  resolve(watch, path, false, &resolved);
  strcpy(watch->target, resolved.path);
}

/* Returns the list of inherited descriptors, or NULL if the settings are missing. */
static char *read_settings(struct watch *watch, const char *target) {
  const char *text = getenv(WATCH_VARIABLE);
  char *rest = text == NULL ? NULL : must(strdup(text));
  unsetenv(WATCH_VARIABLE);
  watch->marker = strsep(&rest, "\n");
  const char *options = strsep(&rest, "\n");
  char *descriptors = strsep(&rest, "\n");
  watch->ignored = strsep(&rest, "\n");
  watch->shared = rest;
  if (rest == NULL || strlen(watch->marker) != MARKER_BYTES) return NULL;
  watch->compiles = strchr(options, WATCH_COMPILES) != NULL;
  watch->any_architecture = strchr(options, WATCH_ANY_ARCHITECTURE) != NULL;
  watch->has_target_copy = strchr(options, WATCH_TARGET_COPY) != NULL;
  resolve_target(watch, target);
  if (strchr(options, WATCH_COMMAND_COPY) != NULL) command_file_of(watch->target, watch->command_file);
  return descriptors;
}

/* The placeholder holds one byte. Reading or writing it moves the offset that all its descriptors share. */
static int create_placeholder(struct watch *watch) {
  const int file = memfd_create("inherited", MFD_CLOEXEC);
  return file >= 0 && pwrite(file, "\n", 1, 0) == 1 && fstat(file, &watch->placeholder) == 0 ? file : -1;
}

static void check_placeholder(struct watch *watch, int placeholder) {
  if (lseek(placeholder, 0, SEEK_CUR) != 0) watch_stop(watch, STAY_DESCRIPTOR, "");
}

static _Noreturn void become_line(struct watch *watch, int placeholder, char *descriptors, char **command) {
  for (const char *word = strtok(descriptors, " "); word != NULL; word = strtok(NULL, " ")) {
    if (atoi(word) == placeholder) fcntl(placeholder, F_SETFD, 0);
    else dup2(placeholder, atoi(word));
  }
  if (calls_trap(watch)) execvp(command[0], command + 1);
  else {
    report_add(watch, RECORD_STOPPED, (char[]){'A' + STAY_UNWATCHED, '\0'});
    report_flush();
  }
  /* Make's machine repeats the failed line, and prints the error if there is one there too. */
  _exit(127);
}

/* Returns the PID of the line's first process, which is already traced, or -1. */
static pid_t start_line(struct watch *watch, int placeholder, char *descriptors, char **command) {
  const long options = PTRACE_O_TRACESECCOMP | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_TRACECLONE | PTRACE_O_TRACEEXEC | PTRACE_O_EXITKILL;
  int gate[2];
  char byte = 0;
  if (pipe2(gate, O_CLOEXEC) != 0) return -1;
  const pid_t child = fork();
  if (child == 0) {
    close(gate[1]);
    if (read(gate[0], &byte, 1) != 1) _exit(127);
    become_line(watch, placeholder, descriptors, command);
  }
  const bool is_traced = child > 0 && ptrace(PTRACE_SEIZE, child, 0, options) == 0 && write(gate[1], &byte, 1) == 1;
  close(gate[0]);
  close(gate[1]);
  return is_traced ? child : -1;
}

struct path_entry *process_entry(struct watch *watch, pid_t pid) {
  char name[16];
  snprintf(name, sizeof name, "%d", pid);
  return path_entry(&watch->processes, name);
}

static void kill_line(const struct watch *watch) {
  for (const struct path_entry *entry = watch->processes.newest; entry != NULL; entry = entry->older)
    if (entry->flags & PROCESS_ALIVE) kill(atoi(entry->path), SIGKILL);
}

static void continue_process(struct watch *watch, pid_t pid, int status) {
  const int event = status >> 16, number = WSTOPSIG(status);
  unsigned long other;
  if (event == PTRACE_EVENT_SECCOMP) calls_examine(watch, pid);
  else if (event != 0 && event != PTRACE_EVENT_STOP && ptrace(PTRACE_GETEVENTMSG, pid, 0, &other) == 0) {
    /* A parent can signal its child before the child's first stop. A thread that calls execve gives up its ID without a notice. */
    if (event != PTRACE_EVENT_EXEC) process_entry(watch, (pid_t)other)->flags |= PROCESS_SEEN;
    else if ((pid_t)other != pid) process_entry(watch, (pid_t)other)->flags = PROCESS_SEEN;
    if (event == PTRACE_EVENT_EXEC) calls_examine_program(watch, pid);
  }
  if (watch->stopped != STAY_NONE) return;
  if (event == PTRACE_EVENT_STOP && number != SIGTRAP) ptrace(PTRACE_LISTEN, pid, 0, 0);
  else ptrace(PTRACE_CONT, pid, 0, (long)(event == 0 ? number : 0));
}

/* The job's signals go to the line's processes too. This process survives them, so that it can report how the line ended. */
static void catch_signals(void) {
  static const int numbers[] = {SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
  const struct timeval tick = {.tv_usec = TICK_MICROSECONDS};
  sigset_t none;
  for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) sigaction(numbers[i], &(struct sigaction){.sa_handler = on_signal}, NULL);
  signal(SIGCHLD, SIG_DFL);
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
  setitimer(ITIMER_REAL, &(struct itimerval){tick, tick}, NULL);
}

/* Returns true if the node may have killed a process: for lack of memory or of space, or because its processor lacks an instruction. */
static bool is_killed_by_node(const struct watch *watch, int status) {
  const int number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
  return number == SIGILL || number == SIGBUS || (number == SIGKILL && !watch->has_sent_signal);
}

static void update_process(struct watch *watch, pid_t pid, int status) {
  struct path_entry *process = process_entry(watch, pid);
  const bool has_failed = WIFEXITED(status) ? WEXITSTATUS(status) != 0 : WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
  watch->has_temporary_failure |= has_failed && (process->flags & PROCESS_HAS_TEMPORARY);
  process->flags = PROCESS_SEEN | (WIFSTOPPED(status) ? process->flags | PROCESS_ALIVE : 0);
}

/* Follows the line until all its processes have ended. Returns the wait status of the first one. */
static int follow_line(struct watch *watch, pid_t first, int placeholder) {
  int result = 0, status, lingering = -1;
  process_entry(watch, first)->flags = PROCESS_SEEN | PROCESS_ALIVE;
  for (pid_t pid; (pid = waitpid(-1, &status, __WALL)) > 0 || errno == EINTR;) {
    if (pid > 0) update_process(watch, pid, status);
    if (pid > 0 && WIFSTOPPED(status)) continue_process(watch, pid, status);
    else if (pid == first) {
      result = status;
      lingering = 0;
    }
    if (pid > 0 && !WIFSTOPPED(status)) name_test_end(watch, pid);
    /* A pipeline or a test driver would hide this failure. */
    if (pid > 0 && is_killed_by_node(watch, status)) watch_stop(watch, STAY_FAILED, "");
    if (has_ticked) {
      has_ticked = 0;
      use_pending(watch);
      report_flush();
      check_placeholder(watch, placeholder);
      if (lingering >= 0 && ++lingering > LINGER_TICKS) watch_stop(watch, STAY_BACKGROUND, "");
    }
    if (watch->stopped != STAY_NONE) kill_line(watch);
  }
  setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
  return result;
}

int mpwatch_main(int argc, char **argv) {
  static struct watch watch;
  char *descriptors = argc < 5 ? NULL : read_settings(&watch, argv[2]), text[sizeof watch.detail + 1];
  if (descriptors == NULL) {
    fputs("sh: this shell is internal to mpmake; do not run it directly\n", stderr);
    return 2;
  }
  watch.recipe = recipe_read(argv + 4, "make", argv[2]);
  const int placeholder = create_placeholder(&watch);
  const pid_t first = placeholder < 0 ? -1 : start_line(&watch, placeholder, descriptors, argv + 3);
  int status = 0;
  if (first < 0) watch_stop(&watch, STAY_UNWATCHED, strerror(errno));
  else {
    catch_signals();
    status = follow_line(&watch, first, placeholder);
  }
  use_pending(&watch);
  check_placeholder(&watch, placeholder);
  changes_finish(&watch, status == 0);
  /* The results of calls are not observed, and the space of a file without a name is free again when its process has ended. */
  if (status == 0 && watch.has_temporary_failure) watch_stop(&watch, STAY_TEMPORARY, "");
  snprintf(text, sizeof text, "%c%s", 'A' + watch.stopped, watch.detail);
  if (watch.stopped != STAY_NONE) report_add(&watch, RECORD_STOPPED, text);
  report_add(&watch, RECORD_END, "");
  report_flush();
  if (watch.stopped != STAY_NONE) return 1;
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  return WEXITSTATUS(status);
}
