/* Runs the command locally instead of on another node. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysinfo.h>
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

/* Tells the agent that the job continues in a child of this process. Returns false if the agent does not track the job. */
static bool report_child(const char *job, pid_t child) {
  if (job[0] == '\0') return false;
  struct buffer request = {0};
  json_text(&request, "kind", "detach");
  json_text(&request, "job", job);
  json_number(&request, "pid", (uint64_t)child);
  buffer_add8(&request, '}');
  const int status = ask_agent(&request);
  free(request.data);
  return status == 0;
}

/* Starts the command in its own session, with its output appended to a file. Prints the job ID, or the PID if the job has none. */
static int detach_command(const struct run *run) {
  const struct run_options *options = run->options;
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
    if (report_child(run->job, child)) printf("%s\n", run->job);
    else printf("%d\n", (int)child);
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

/* Enforces --memory if there is no agent, or one that does not enforce it. */
static bool lacks_memory(const struct run *run) {
  struct sysinfo machine;
  if (run->options->memory_mib == 0 || sysinfo(&machine) != 0) return false;
  const unsigned long long total_mib = (unsigned long long)machine.totalram * machine.mem_unit >> 20;
  if (run->options->memory_mib <= total_mib) return false;
  say("the job needs %llu MiB of memory, and this machine has %llu MiB", (unsigned long long)run->options->memory_mib, total_mib);
  return true;
}

int run_at_home(const struct run *run) {
  const struct run_options *options = run->options;
  /* The caller of a recipe line first obtains one of mpmake's local slots. */
  run->loss->declined = options->recipe;
  if (options->recipe || lacks_memory(run)) return STATUS_FAILED;
  if (options->directory != NULL && chdir(options->directory) != 0) {
    say("cannot change directory to %s: %s", options->directory, strerror(errno));
    return STATUS_FAILED;
  }
  if (options->run_here != NULL) return options->run_here(options);
  return options->detach ? detach_command(run) : become_command(options);
}
