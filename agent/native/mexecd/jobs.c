#define _GNU_SOURCE
#include "jobs.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../mpwatch/report.h"
#include "control.h"
#include "job.h"
#include "migratable.h"

#define BUCKETS 4096u

static struct job *jobs[BUCKETS];

static struct job *job_of(uint32_t id) {
  struct job *job = jobs[id % BUCKETS];
  while (job != NULL && job->id != id) job = job->next;
  return job;
}

/* Finds the running job with this PID. Jobs that have exited are skipped, because a new process may have reused their PID. */
static struct job *job_of_pid(pid_t pid) {
  for (unsigned i = 0; i < BUCKETS; i++)
    for (struct job *job = jobs[i]; job != NULL; job = job->next)
      if (job->pid == pid && !job->reaped) return job;
  return NULL;
}

static void refuse(uint32_t id, const char *what) {
  char text[256];
  const int length = snprintf(text, sizeof text, "%s: %s", what, strerror(errno));
  tell(FRAME_ERROR, id, text, (size_t)length);
}

static void free_job(struct job *job) {
  close_endpoint(&job->in);
  close_endpoint(&job->out[0]);
  close_endpoint(&job->out[1]);
  if (job->rest >= 0) close(job->rest);
  if (job->migratable != NULL) migratable_free(job);
  job_files_free(job);
  free(job->input.data);
  free(job);
}

static struct job *new_job(uint32_t id) {
  struct job *job = must(calloc(1, sizeof *job));
  job->id = id;
  job->rest = job->files.gate = -1;
  job->in = (struct endpoint){.place = PLACE_STDIN, .file = -1, .owner = job};
  for (int i = 0; i < 2; i++) {
    job->out[i] = (struct endpoint){.place = i == 0 ? PLACE_STDOUT : PLACE_STDERR, .file = -1, .owner = job};
    job->credit[i] = WINDOW_BYTES;
  }
  return job;
}

static void add_job(struct job *job) {
  job->next = jobs[job->id % BUCKETS];
  jobs[job->id % BUCKETS] = job;
}

void job_remove(struct job *job, uint64_t processor) {
  /* Kill the cgroup so that it is not reused. The agent may be about to freeze it to migrate this job, and must not freeze another job. */
  if (job->migratable != NULL) group_kill(job->group);
  group_return(job->group, processor);
  struct job **place = &jobs[job->id % BUCKETS];
  while (*place != job) place = &(*place)->next;
  *place = job->next;
  job_cancel_timers(job);
  free_job(job);
}

void job_restore(uint32_t id, uint8_t *payload, size_t length) {
  struct job *job = new_job(id);
  int gate;
  if (job_files_refresh(job, NULL, &gate) && migratable_restore(job, payload, length, gate)) add_job(job);
  else {
    refuse(id, "cannot restore the job");
    free_job(job);
  }
  if (gate != 0) close(gate);
}

void job_spawn(uint32_t id, uint8_t *payload, size_t length, pid_t first_pid) {
  const bool migratable = first_pid != 0;
  struct owner owner;
  struct process process;
  if (length < 12) return;
  owner.uid = read32(payload);
  owner.gid = read32(payload + 4);
  owner.group_count = read32(payload + 8);
  owner.groups = payload + 12;
  const size_t head = 12 + 4 * (size_t)owner.group_count;
  /* setresuid(2) and setresgid(2) treat -1 as "unchanged", so the job would run as root. */
  if (owner.uid == UINT32_MAX || owner.gid == UINT32_MAX) {
    errno = EINVAL;
    refuse(id, "cannot start the job");
    return;
  }
  errno = EBADMSG;
  if (owner.group_count > GROUPS_MOST || head > length || job_of(id) != NULL ||
      !process_decode(&process, payload + head, length - head)) {
    refuse(id, "cannot start the job");
    return;
  }
  struct job *job = new_job(id);
  job->started_ms = monotonic_ms();
  job->left.is_detached = (process.flags & PROCESS_DETACHED) != 0;
  job->is_kept = process.reports_start = !migratable && (process.flags & PROCESS_DETACHED) != 0;
  job->is_recipe = process.arguments[1] != NULL && strcmp(process.arguments[1], WATCH_MODE) == 0;
  const bool started = job_files_refresh(job, process.directory, &process.gate) &&
                       (migratable ? migratable_start(job, &process, &owner, first_pid) : job_start(job, &process, &owner));
  if (!started) refuse(id, "cannot start the job");
  if (process.gate != 0) close(process.gate);
  process_free(&process);
  if (!started) {
    free_job(job);
    return;
  }
  add_job(job);
  watch(&job->out[0], EPOLLIN);
  watch(&job->out[1], EPOLLIN);
  job_write_input(job);
}

/* Reports the exit or the failed restore of a migratable job, which may free the job. Returns false if `end` names no job. */
static bool take_end(struct command_end end) {
  if (end.job == NULL) return false;
  if (end.error == NULL) job_exited(end.job, end.status, &end.usage);
  else {
    tell(FRAME_ERROR, end.job->id, end.error, strlen(end.error));
    job_remove(end.job, 0);
  }
  return true;
}

void jobs_reap(void) {
  while (take_end(migratable_poll())) continue;
  for (;;) {
    int status;
    struct rusage usage;
    const pid_t pid = wait4(-1, &status, WNOHANG, &usage);
    if (pid <= 0) return;
    struct job *job = job_of_pid(pid);
    if (job == NULL) continue; /* an orphan of a job, inherited because mexecd is a subreaper */
    if (job->migratable != NULL) take_end(migratable_reaped(job, status, &usage));
    else job_exited(job, status, &usage);
  }
}

static void close_output(struct job *job, const uint8_t *payload, size_t length) {
  if (length != 1 || payload[0] < 1 || payload[0] > 2) return;
  close_endpoint(&job->out[payload[0] - 1]);
  if (job->terminal) job_signal(job, SIGHUP);
  job_finish(job);
}

static void tell_usage(const struct job *job) {
  uint64_t processor, memory;
  struct buffer words = {0};
  group_usage(job->group, &processor, &memory);
  buffer_add64(&words, processor);
  buffer_add64(&words, memory);
  tell(FRAME_USAGE, job->id, buffer_bytes(&words), words.length);
  free(words.data);
}

void job_take_frame(enum frame type, uint32_t id, const uint8_t *payload, size_t length) {
  struct job *job = job_of(id);
  /* The job may have exited while the frame was in transit. */
  if (job == NULL) return;
  switch (type) {
    case FRAME_STDIN:
      if (job->in.file < 0 || job->input_ends) return;
      /* Kill the job if its client sends more input than flow control allows, because that could exhaust mexecd's memory. */
      if (job->input.length + length > WINDOW_BYTES) {
        job_kill(job);
        return;
      }
      buffer_add(&job->input, payload, length);
      job_write_input(job);
      return;
    case FRAME_STDIN_END: job_end_input(job); return;
    case FRAME_SIGNAL:
      if (length == 1 && payload[0] >= 1 && payload[0] <= 64) job_signal(job, payload[0]);
      return;
    case FRAME_LIMIT_TIME:
      if (length == 8 && read64(payload) <= INT64_MAX / 2) job_limit_time(job, (int64_t)read64(payload));
      return;
    case FRAME_WINDOW: job_resize(job, payload, length); return;
    case FRAME_GRANT: job_grant_output(job, payload, length); return;
    case FRAME_CLOSED: close_output(job, payload, length); return;
    case FRAME_KILL: job_kill(job); return;
    case FRAME_FORGET:
      job->is_kept = false;
      if (job->is_reported) job_remove(job, job->processor);
      return;
    case FRAME_ASK_USAGE: tell_usage(job); return;
    case FRAME_HOLD:
      if (job->migratable != NULL) migratable_hold(job);
      return;
    case FRAME_RESUME:
      if (job->migratable != NULL) migratable_resume(job);
      return;
    default: return;
  }
}

void job_serve(struct endpoint *endpoint, uint32_t events) {
  struct job *job = endpoint->owner;
  if (endpoint->place != PLACE_STDIN) {
    if (job_read_output(job, endpoint->place == PLACE_STDOUT ? 0 : 1)) return;
    if (job->is_kept) tell(FRAME_RUNNING, job->id, NULL, 0);
    job_finish(job);
  } else if (events & EPOLLERR) job_input_refused(job);
  else job_write_input(job);
}

struct kept_jobs jobs_kept(void) {
  struct kept_jobs kept = {0};
  for (unsigned i = 0; i < BUCKETS; i++)
    for (const struct job *job = jobs[i]; job != NULL; job = job->next)
      if (job->is_kept) ++*(job->is_reported ? &kept.ended : &kept.running);
  return kept;
}

void jobs_kill_unkept(void) {
  for (unsigned i = 0; i < BUCKETS; i++)
    for (struct job *job = jobs[i], *next; job != NULL; job = next) {
      next = job->next;
      if (!job->is_kept) job_kill(job);
    }
}

uint32_t jobs_announce(void) {
  uint32_t last = 0;
  for (unsigned i = 0; i < BUCKETS; i++)
    for (const struct job *job = jobs[i]; job != NULL; job = job->next) {
      if (job->id > last) last = job->id;
      if (job->is_kept) tell(FRAME_RUNNING, job->id, NULL, 0);
      if (job->is_reported) job_tell_exit(job);
    }
  return last;
}
