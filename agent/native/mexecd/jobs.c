#define _GNU_SOURCE
#include "jobs.h"

#include <errno.h>
#include <poll.h>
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
/* After the command exits, background processes that keep its output open may run for this long. */
#define LINGER_MS 1000

static struct job *jobs[BUCKETS], *ending;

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

static void add_ending(struct job *job, int64_t deadline) {
  job->deadline = deadline;
  if (job->ending) return;
  job->ending = true;
  job->next_ending = ending;
  ending = job;
}

static void remove_ending(struct job *job) {
  if (!job->ending) return;
  job->ending = false;
  struct job **place = &ending;
  while (*place != job) place = &(*place)->next_ending;
  *place = job->next_ending;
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

static void remove_job(struct job *job, uint64_t processor) {
  /* Kill the cgroup so that it is not reused. The agent may be about to freeze it to migrate this job, and must not freeze another job. */
  if (job->migratable != NULL) group_kill(job->group);
  group_return(job->group, processor);
  struct job **place = &jobs[job->id % BUCKETS];
  while (*place != job) place = &(*place)->next;
  *place = job->next;
  remove_ending(job);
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
  job->is_task = !migratable && (process.flags & PROCESS_TASK) != 0;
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

static void tell_exit(const struct job *job) {
  struct buffer words = {0};
  const bool signalled = WIFSIGNALED(job->status);
  buffer_add8(&words, signalled);
  buffer_add8(&words, (uint8_t)(signalled ? WTERMSIG(job->status) : WEXITSTATUS(job->status)));
  buffer_add64(&words, job->consumed);
  buffer_add64(&words, job->processor);
  buffer_add64(&words, (uint64_t)job->usage.ru_maxrss);
  job_report_limits(job);
  tell(FRAME_EXIT, job->id, buffer_bytes(&words), words.length);
  free(words.data);
}

static void report_exit(struct job *job) {
  if (job->status == 0 && job->files.failed) job->status = W_EXITCODE(255, 0);
  /* wait4 omits the processes that the command has not waited for, such as those that a signal has killed together with it. */
  job->processor = group_processor(job->group);
  tell_exit(job);
  job->is_reported = true;
  if (job->is_kept) group_kill(job->group);
  else remove_job(job, job->processor);
}

static void end_job(struct job *job) {
  if (job->ended) return;
  job->ended = true;
  remove_ending(job);
  close_endpoint(&job->out[0]);
  close_endpoint(&job->out[1]);
  job_files_flush(job, report_exit);
}

static bool is_drained(const struct job *job) { return job->out[0].file < 0 && job->out[1].file < 0; }

static void finish(struct job *job) {
  if (job->reaped && job->background_until_ms == 0 && is_drained(job)) end_job(job);
}

/* Records the command's exit. Frees the job if all its output has been read. */
static void job_exited(struct job *job, int status, const struct rusage *usage) {
  job->reaped = true;
  job->status = status;
  job->usage = *usage;
  job_close_input(job);
  if (job->is_task && status == 0 && group_has_session(job->group, job->pid)) {
    /* The task counts as failed until these processes have ended by themselves. */
    job->status = W_EXITCODE(255, 0);
    job->background_until_ms = monotonic_ms() + TASK_BACKGROUND_MS;
    add_ending(job, monotonic_ms() + TASK_BACKGROUND_CHECK_MS);
  } else if (is_drained(job)) end_job(job);
  else add_ending(job, monotonic_ms() + LINGER_MS);
}

/* Ends the wait for a task's background processes when they have exited, or when their time is over. */
static void check_background(struct job *job, int64_t now) {
  job->deadline = now + TASK_BACKGROUND_CHECK_MS;
  if (!job->killed && !group_has_session(job->group, job->pid)) job->status = 0;
  else if (now < job->background_until_ms && !job->killed) return;
  else {
    job_notify(job, TASK_BACKGROUND_NOTICE);
    job->killed = true;
    group_kill(job->group);
  }
  job->background_until_ms = 0;
  job->deadline = now + LINGER_MS;
}

/* Reports the exit or the failed restore of a migratable job, which may free the job. Returns false if `end` names no job. */
static bool take_end(struct command_end end) {
  if (end.job == NULL) return false;
  if (end.error == NULL) job_exited(end.job, end.status, &end.usage);
  else {
    tell(FRAME_ERROR, end.job->id, end.error, strlen(end.error));
    remove_job(end.job, 0);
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

/* Returns whether the job's pipes hold unread output, which happens when the agent is slow. */
static bool has_unread(const struct job *job) {
  struct pollfd files[2] = {{.fd = job->out[0].file, .events = POLLIN}, {.fd = job->out[1].file, .events = POLLIN}};
  return poll(files, 2, 0) > 0 && ((files[0].revents | files[1].revents) & POLLIN) != 0;
}

int jobs_check_ending(void) {
  int64_t next = -1;
  const int64_t now = ending == NULL ? 0 : monotonic_ms();
  for (struct job *job = ending, *after = NULL; job != NULL; job = after) {
    after = job->next_ending;
    if (job->background_until_ms != 0 && job->deadline <= now) {
      check_background(job, now);
      if (job->background_until_ms == 0 && is_drained(job)) {
        end_job(job);
        continue;
      }
    }
    const bool waits_for_reader = (job->out[0].file >= 0 && job->credit[0] == 0) || (job->out[1].file >= 0 && job->credit[1] == 0);
    if (job->deadline <= now && !waits_for_reader) {
      if (!job->killed) {
        job->killed = true;
        group_kill(job->group);
      } else if (!has_unread(job)) {
        /* All processes of the job were killed, so stop waiting: only a process outside the job can still hold the pipes open. */
        end_job(job);
        continue;
      }
    }
    if (job->deadline <= now) job->deadline = now + LINGER_MS;
    if (next < 0 || job->deadline - now < next) next = job->deadline - now;
  }
  return (int)next;
}

static void signal_job(struct job *job, const uint8_t *payload, size_t length) {
  if (length != 1 || payload[0] < 1 || payload[0] > 64) return;
  if (is_request_to_end(payload[0])) job_files_hurry(job);
  if (job->reaped) return;
  /* Send SIGSTOP instead of SIGTSTP, which the kernel ignores for an orphaned process group such as the job's. */
  const int number = payload[0] == SIGTSTP ? SIGSTOP : payload[0];
  if (job->migratable != NULL) migratable_signal(job, number);
  /* Signal the job's process group, or only its process if that has not created the group (setsid) yet. */
  else if (kill(-job->pid, number) != 0 && errno == ESRCH) kill(job->pid, number);
}

static void kill_job(struct job *job) {
  group_kill(job->group);
  job->killed = true;
  job_files_hurry(job);
  /* Close the output pipes, because no client reads the output of a killed job. */
  close_endpoint(&job->out[0]);
  close_endpoint(&job->out[1]);
  finish(job);
}

static void close_output(struct job *job, const uint8_t *payload, size_t length) {
  if (length != 1 || payload[0] < 1 || payload[0] > 2) return;
  close_endpoint(&job->out[payload[0] - 1]);
  if (job->terminal && !job->reaped) kill(-job->pid, SIGHUP);
  finish(job);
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
        kill_job(job);
        return;
      }
      buffer_add(&job->input, payload, length);
      job_write_input(job);
      return;
    case FRAME_STDIN_END: job_end_input(job); return;
    case FRAME_SIGNAL: signal_job(job, payload, length); return;
    case FRAME_WINDOW: job_resize(job, payload, length); return;
    case FRAME_GRANT: job_grant_output(job, payload, length); return;
    case FRAME_CLOSED: close_output(job, payload, length); return;
    case FRAME_KILL: kill_job(job); return;
    case FRAME_FORGET:
      job->is_kept = false;
      if (job->is_reported) remove_job(job, job->processor);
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
    finish(job);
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
      if (!job->is_kept) kill_job(job);
    }
}

uint32_t jobs_announce(void) {
  uint32_t last = 0;
  for (unsigned i = 0; i < BUCKETS; i++)
    for (const struct job *job = jobs[i]; job != NULL; job = job->next) {
      if (job->id > last) last = job->id;
      if (job->is_kept) tell(FRAME_RUNNING, job->id, NULL, 0);
      if (job->is_reported) tell_exit(job);
    }
  return last;
}
