/* Sends notices to the user of a job, such as that it has reached a limit of the node. The kernel reports only "Killed" or a failed fork. */
#define _GNU_SOURCE
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "control.h"
#include "job.h"

void job_remember_output(struct job *job, const struct process *process, const struct owner *owner) {
  if (process->output[0] == '\0') return;
  const char *directory = process->output[0] == '/' ? "" : process->directory;
  if (asprintf(&job->output_file, "%s/%s", directory, process->output) < 0) job->output_file = NULL;
  job->owner = *owner;
  job->owner.groups = memcpy(must(malloc(4 * (size_t)owner->group_count + 1)), owner->groups, 4 * (size_t)owner->group_count);
}

void job_forget_output(struct job *job) {
  free(job->output_file);
  free((void *)job->owner.groups);
}

/* A child appends the line as the job's user, because the file may be on a file server that is away or that squashes root. */
static void append_to_output(const struct job *job, char *line) {
  if (fork() != 0) return;
  char *arguments[] = {"/bin/echo", line, NULL}, *environment[] = {NULL};
  const struct process echo = {
      .file_mask = 077, .directory = "/", .output = job->output_file, .arguments = arguments, .environment = environment};
  const int streams[3] = {job_null_file(), job_null_file(), job_null_file()};
  process_become(&echo, &job->owner, streams);
}

void job_notify(const struct job *job, const char *text) {
  char host[HOST_NAME_MAX + 1] = "?", line[512];
  gethostname(host, sizeof host - 1);
  snprintf(line, sizeof line - 2, "mexec: %s: %s", host, text);
  if (job->output_file != NULL) append_to_output(job, line);
  else {
    /* The notice travels as the job's standard error, which the agents and clients of every release pass on. */
    strcat(line, job->terminal ? "\r\n" : "\n");
    tell(FRAME_STDERR, job->id, line, strlen(line));
  }
}

void job_report_limits(const struct job *job) {
  char text[256];
  const struct limits_reached reached = group_limits_reached(job->group);
  if (reached.memory) {
    const int length = snprintf(text, sizeof text, "out of memory: the kernel killed a process of this job");
    if (reached.memory_limit > 0)
      snprintf(text + length, sizeof text - (size_t)length, "; jobs and their files in RAM may use %llu MiB", reached.memory_limit >> 20);
    job_notify(job, text);
  }
  if (reached.processes) {
    snprintf(text, sizeof text, "too many processes: a job may have %llu processes and threads", reached.process_limit);
    job_notify(job, text);
  }
}
