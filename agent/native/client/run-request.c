/* Builds the request to run a command: the placement options, and the process attributes that the job inherits from mexec. */
#define _GNU_SOURCE
#include <limits.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "locales.h"
#include "own-job.h"
#include "run.h"
#include "terminal.h"
#include "ties.h"

extern char **environ;

static bool is_same_file(int one, int other) {
  struct stat a, b;
  return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

static uint8_t process_flags(const struct run *run) {
  uint8_t flags = 0;
  if (run->options->detach) return PROCESS_DETACHED;
  if (run->attached_tty) return PROCESS_TTY;
  if (run->options->task) flags |= PROCESS_TASK;
  if (run->input_null) flags |= PROCESS_STDIN_NULL;
  if (run->input_is_pipe && !run->options->migratable) flags |= PROCESS_STDIN_PEEKED;
  if (run_is_null_device(STDOUT_FILENO)) flags |= PROCESS_STDOUT_NULL;
  if (run_is_null_device(STDERR_FILENO)) flags |= PROCESS_STDERR_NULL;
  else if (is_same_file(STDOUT_FILENO, STDERR_FILENO)) flags |= PROCESS_STDERR_TO_STDOUT;
  return flags;
}

static uint32_t count_strings(char **strings) {
  uint32_t count = 0;
  while (strings[count] != NULL) count++;
  return count;
}

static const char *entry_of_job(char **environment) {
  while (*environment != NULL && strncmp(*environment, JOB_VARIABLE "=", sizeof JOB_VARIABLE) != 0) environment++;
  return *environment;
}

void run_add_process(const struct run *run, struct buffer *words, uint64_t ignored, uint64_t blocked) {
  const struct run_options *options = run->options;
  char here[PATH_MAX];
  const mode_t mask = umask(0);
  umask(mask);
  const uint8_t flags = process_flags(run);
  buffer_add8(words, PROCESS_VERSION);
  buffer_add8(words, flags);
  buffer_add16(words, 0);
  buffer_add32(words, mask);
  buffer_add32(words, (uint32_t)getpriority(PRIO_PROCESS, 0));
  buffer_add64(words, ignored);
  buffer_add64(words, blocked);
  buffer_add32(words, RLIM_NLIMITS);
  for (uint32_t i = 0; i < RLIM_NLIMITS; i++) {
    struct rlimit limit = {RLIM_INFINITY, RLIM_INFINITY};
    getrlimit((__rlimit_resource_t)i, &limit);
    buffer_add32(words, i);
    buffer_add64(words, limit.rlim_cur);
    buffer_add64(words, limit.rlim_max);
  }
  if (flags & PROCESS_TTY) terminal_add(words);
  char **environment = options->environment == NULL ? environ : options->environment;
  buffer_add32(words, count_strings(options->arguments));
  /* The agent adds the job's own ID. A recipe line has the environment of its make. */
  const char *outer_job = options->recipe ? NULL : entry_of_job(environment);
  buffer_add32(words, count_strings(environment) - (outer_job != NULL));
  const char *directory = options->directory != NULL ? options->directory : "";
  if (directory[0] != '/') {
    /* Uses getcwd, not $PWD, which may contain a symlink that points to a different directory on another node.
     * A removed directory gets a name that no node has, so that the command fails there instead of running in another directory. */
    const char *from = getcwd(here, sizeof here) != NULL ? here : "/(the removed working directory)";
    buffer_add(words, from, strlen(from));
    if (directory[0] != '\0') buffer_add8(words, '/');
  }
  buffer_add(words, directory, strlen(directory) + 1);
  const char *output = options->detach && options->output != NULL ? options->output : "";
  buffer_add(words, output, strlen(output) + 1);
  for (char **each = options->arguments; *each != NULL; each++) buffer_add(words, *each, strlen(*each) + 1);
  for (char **each = environment; *each != NULL; each++)
    if (*each != outer_job) buffer_add(words, *each, strlen(*each) + 1);
}

void run_add_request(const struct run *run, struct buffer *request) {
  const struct run_options *options = run->options;
  json_text(request, "kind", "run");
  if (options->nodes != NULL) json_text(request, "nodes", options->nodes);
  if (options->architecture != NULL) json_text(request, "architecture", options->architecture);
  if (options->memory_mib > 0) json_number(request, "memoryMiB", options->memory_mib);
  if (options->cores > 0) json_number(request, "cores", options->cores);
  if (options->timeout_ms > 0) json_number(request, "timeoutMs", (uint64_t)options->timeout_ms);
  if (options->part_of != NULL) json_text(request, "partOf", options->part_of);
  json_flag(request, "resumes", run->is_resumed);
  if (run->is_resumed && own_job_id() != NULL) json_text(request, "id", own_job_id());
  json_flag(request, "retries", run->retries > 0);
  if (options->target != NULL) json_text(request, "target", options->target);
  if (options->command != NULL) json_text(request, "command", options->command);
  if (run->loss->nodes[0] != '\0') json_text(request, "exclude", run->loss->nodes);
  else if (options->avoided != NULL) json_text(request, "exclude", options->avoided);
  ties_add(options, request);
  locales_add(options, request);
  json_flag(request, "signalsJob", true);
  json_flag(request, "best", options->best);
  json_flag(request, "all", options->all);
  json_flag(request, "why", options->why);
  json_flag(request, "json", options->json);
  if (options->why) json_table_width(request, STDOUT_FILENO);
  json_flag(request, "detach", options->detach);
  json_flag(request, "migratable", options->migratable);
  json_flag(request, "recipe", options->recipe);
  json_flag(request, "task", options->task);
  json_flag(request, "verbose", options->verbose);
  json_flag(request, "now", options->now);
  json_flag(request, "terminal", isatty(STDERR_FILENO));
  buffer_add8(request, '}');
}
