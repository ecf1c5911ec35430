/* Runs the command locally instead of on another node. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "run.h"
#include "terminal.h"

extern char **environ;

static int become_command(const struct run_options *options) {
  run_watch_memory();
  if (options->environment != NULL) environ = options->environment;
  execvp(options->arguments[0], options->arguments);
  const int status = errno == ENOENT ? 127 : 126;
  say("cannot run %s: %s", options->arguments[0], strerror(errno));
  return status;
}

/* Starts the command in its own session, with its output appended to a file, and prints its PID. */
static int detach_command(const struct run_options *options) {
  const char *output = options->output != NULL ? options->output : "mexec.out";
  int null;
  /* Fills closed standard descriptors with /dev/null, so that the output file does not get descriptor 0, 1 or 2. */
  do null = open("/dev/null", O_RDWR);
  while (null >= 0 && null <= STDERR_FILENO);
  const int file = open(output, O_WRONLY | O_CREAT | O_APPEND, 0666);
  if (file < 0 || null < 0) {
    say("cannot write %s: %s", output, strerror(errno));
    return STATUS_FAILED;
  }
  const pid_t child = fork();
  if (child < 0) {
    say("cannot start the command: %s", strerror(errno));
    return STATUS_FAILED;
  }
  if (child > 0) {
    printf("%d\n", (int)child);
    return 0;
  }
  setsid();
  dup2(null, STDIN_FILENO);
  dup2(file, STDOUT_FILENO);
  dup2(file, STDERR_FILENO);
  close(null);
  close(file);
  _exit(become_command(options));
}

int run_at_home(const struct run *run) {
  const struct run_options *options = run->options;
  /* The caller of a recipe line first obtains one of mpmake's local slots. */
  run->loss->declined = options->recipe;
  if (options->recipe) return STATUS_FAILED;
  if (options->directory != NULL && chdir(options->directory) != 0) {
    say("cannot change directory to %s: %s", options->directory, strerror(errno));
    return STATUS_FAILED;
  }
  return options->detach ? detach_command(options) : become_command(options);
}
