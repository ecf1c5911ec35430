/* Refreshes the shared directories before a job starts, and flushes them before its exit or its move is reported. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "migratable.h"

/* A refused write that was found this shortly before the end of a job is taken to be the job's own. */
#define RECENT_FAILURE_MS 10000

static void pass_warning(struct job *job, const struct sync_result *result) {
  if (result->warning == NULL || job->files.warned) return;
  job->files.warned = true;
  job_notify(job, result->warning);
}

static void close_gate(struct job *job) {
  sync_cancel(&job->files.refresh);
  if (job->files.gate >= 0) close(job->files.gate);
  job->files.gate = -1;
}

static void open_gate(void *owner, const struct sync_result *result) {
  struct job *job = owner;
  if (job->migratable == NULL || !job->migratable->restoring) pass_warning(job, result);
  job->files.known_failure = sync_last_write_failure()->number;
  /* A write error is ignored because it means that the process has exited, which is reported separately. */
  if (write(job->files.gate, "", 1) < 0) errno = 0;
  close_gate(job);
}

bool job_files_refresh(struct job *job, const char *directory, int *gate) {
  struct job_files *files = &job->files;
  int ends[2];
  *gate = 0;
  files->directory = directory == NULL ? NULL : must(strdup(directory));
  files->known_failure = sync_last_write_failure()->number;
  files->refresh = (struct sync_wait){.done = open_gate, .owner = job, .directory = files->directory, .is_patient = job->is_recipe};
  files->flush = (struct sync_wait){.owner = job, .directory = files->directory};
  if (!sync_begin(&files->refresh, SYNC_REFRESH)) return true;
  if (pipe2(ends, O_CLOEXEC) != 0) return false;
  *gate = ends[0];
  files->gate = ends[1];
  return true;
}

/* Reports a write that a server has refused while the job ran. Linux ignores the error of a file that is closed by an exit. */
static void check_writes(struct job *job) {
  const struct write_failure *failure = sync_last_write_failure();
  /* The kernel counts a command's output blocks, but the init process of a migratable job does not pass them on. */
  const bool wrote = job->migratable != NULL || job->usage.ru_oublock > 0;
  if (!wrote || failure->number == job->files.known_failure) return;
  char text[sizeof failure->text + 64];
  snprintf(text, sizeof text, "%s; files of this job may be incomplete", failure->text);
  job_notify(job, text);
  job->files.known_failure = failure->number;
  if (job->files.flush_began_ms - failure->found_ms < RECENT_FAILURE_MS) job->files.failed = true;
}

static void flushed(void *owner, const struct sync_result *result) {
  struct job *job = owner;
  pass_warning(job, result);
  check_writes(job);
  job->files.then(job);
}

void job_files_flush(struct job *job, void (*then)(struct job *job)) {
  if (job->reaped) close_gate(job);
  job->files.then = then;
  job->files.flush.done = flushed;
  job->files.flush_began_ms = monotonic_ms();
  if (!sync_begin(&job->files.flush, SYNC_FLUSH)) then(job);
}

void job_files_hurry(struct job *job) { job->files.flush.directory = NULL; }

void job_files_free(struct job *job) {
  close_gate(job);
  sync_cancel(&job->files.flush);
  free(job->files.directory);
}
