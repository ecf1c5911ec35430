/* Sends notices to the user of a job, such as that it has reached a limit of the node. The kernel reports only "Killed" or a failed fork. */
#define _GNU_SOURCE
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "control.h"
#include "job.h"

void job_notify(const struct job *job, const char *text) {
  char host[HOST_NAME_MAX + 1] = "?", line[512];
  gethostname(host, sizeof host - 1);
  snprintf(line, sizeof line - 2, "mexec: %s: %s", host, text);
  strcat(line, job->terminal ? "\r\n" : "\n");
  /* The notice travels as the job's standard error, which the agents and clients of every release pass on. That of a kept job
   * carries only the error of its start. */
  tell(job->is_kept ? FRAME_NOTE : FRAME_STDERR, job->id, line, strlen(line));
}

static void explain(const struct job *job, const char *text, struct buffer *reason) {
  job_notify(job, text);
  if (reason->length > 0) buffer_add(reason, "; ", 2);
  buffer_add(reason, text, strlen(text));
}

void job_explain_end(const struct job *job, struct buffer *reason) {
  char text[256];
  const struct limits_reached reached = group_limits_reached(job->group);
  if (reached.memory) {
    const int length = snprintf(text, sizeof text, "out of memory: the kernel killed a process of this job");
    if (reached.memory_limit > 0)
      snprintf(text + length, sizeof text - (size_t)length, "; jobs and their files in RAM may use %llu MiB", reached.memory_limit >> 20);
    explain(job, text, reason);
  }
  if (reached.processes) {
    snprintf(text, sizeof text, "too many processes: a job may have %llu processes and threads", reached.process_limit);
    explain(job, text, reason);
  }
  if (job->left.killed != KILLED_NOTHING && !job->timed_out) explain(job, leftovers_notice(job->left.killed), reason);
}
