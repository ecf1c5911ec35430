/* Ends a job: passes signals to it, enforces its time limit, waits for the processes that its command leaves, and reports its exit. */
#define _GNU_SOURCE
#include <poll.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "control.h"
#include "job.h"
#include "jobs.h"
#include "migratable.h"

/* The output of a job may stay open this long after its processes have ended. The background processes of a recipe line get this time too. */
#define LINGER_MS 1000
#define READER_CHECK_MS 100

/* The jobs that have had a time limit or a wait, until they end. */
static struct job *timed;

static void add_timed(struct job *job) {
  if (job->is_timed) return;
  job->is_timed = true;
  job->next_timed = timed;
  timed = job;
}

void job_cancel_timers(struct job *job) {
  if (!job->is_timed) return;
  job->is_timed = false;
  struct job **place = &timed;
  while (*place != job) place = &(*place)->next_timed;
  *place = job->next_timed;
}

static void check_at(struct job *job, int64_t time_ms) {
  job->check_ms = time_ms;
  add_timed(job);
}

static void tell_times(const struct job *job, const struct buffer *reason) {
  struct buffer words = {0};
  buffer_add8(&words, job->timed_out);
  buffer_add64(&words, (uint64_t)job->started_ms);
  buffer_add64(&words, (uint64_t)job->ended_ms);
  if (reason->length > 0) buffer_add(&words, buffer_bytes(reason), reason->length);
  tell(FRAME_TIMES, job->id, buffer_bytes(&words), words.length);
  free(words.data);
}

void job_tell_exit(const struct job *job) {
  struct buffer words = {0}, reason = {0};
  const int status = job->left.status;
  buffer_add8(&words, WIFSIGNALED(status));
  buffer_add8(&words, (uint8_t)(WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status)));
  buffer_add64(&words, job->consumed);
  buffer_add64(&words, job->processor);
  buffer_add64(&words, (uint64_t)job->usage.ru_maxrss);
  job_explain_end(job, &reason);
  tell_times(job, &reason);
  free(reason.data);
  tell(FRAME_EXIT, job->id, buffer_bytes(&words), words.length);
  free(words.data);
}

static void report_exit(struct job *job) {
  if (job->left.status == 0 && job->files.failed) job->left.status = W_EXITCODE(255, 0);
  /* wait4 omits the processes that the command has not waited for, such as those that a signal has killed together with it. */
  job->processor = group_processor(job->group);
  job_tell_exit(job);
  job->is_reported = true;
  if (job->is_kept) group_kill(job->group);
  else job_remove(job, job->processor);
}

static void end_job(struct job *job) {
  if (job->ended) return;
  job->ended = true;
  job_cancel_timers(job);
  close_endpoint(&job->out[0]);
  close_endpoint(&job->out[1]);
  job_files_flush(job, report_exit);
}

static bool is_drained(const struct job *job) { return job->out[0].file < 0 && job->out[1].file < 0; }

void job_finish(struct job *job) {
  if (job->ended_ms != 0 && is_drained(job)) end_job(job);
}

/* Records that the job's processes are over. This frees the job if all its output has been read. */
static void mark_ended(struct job *job, int64_t now) {
  job->ended_ms = now;
  job->limit_ms = 0;
  if (is_drained(job)) end_job(job);
  else check_at(job, now + LINGER_MS);
}

static bool waits_for_reader(const struct job *job) {
  return (job->out[0].file >= 0 && job->credit[0] == 0) || (job->out[1].file >= 0 && job->credit[1] == 0);
}

static void check_leftovers(struct job *job, int64_t now) {
  const enum remaining remaining = group_remaining(job->group, job->pid);
  job->left.is_output_open = !is_drained(job);
  /* A filter such as the tee of `> >(tee log)` cannot finish while a pager does not read, so that time does not count. */
  if (remaining != REMAINS_NOTHING && !job->left.is_stopped && waits_for_reader(job)) {
    job->left.remaining = remaining;
    job->left.since_ms += READER_CHECK_MS;
    check_at(job, now + READER_CHECK_MS);
    return;
  }
  if (!leftovers_settle(&job->left, remaining, now)) {
    check_at(job, now + leftovers_pause_ms(&job->left, now));
    return;
  }
  if (job->left.killed != KILLED_NOTHING) group_kill(job->group);
  mark_ended(job, now);
}

void job_exited(struct job *job, int status, const struct rusage *usage) {
  const int64_t now = monotonic_ms();
  job->reaped = true;
  job->usage = *usage;
  job_close_input(job);
  leftovers_begin(&job->left, status, now);
  /* mpwatch has judged the processes of a recipe line, and init those of a migratable job. */
  if (job->is_recipe || job->migratable != NULL) mark_ended(job, now);
  else check_leftovers(job, now);
}

static void send_signal(struct job *job, int number) {
  if (job->migratable != NULL) migratable_signal(job, number);
  else if (number == SIGKILL) group_kill(job->group);
  else group_signal(job->group, number);
}

void job_signal(struct job *job, int number) {
  if (is_request_to_end(number)) job_files_hurry(job);
  if (job->ended_ms != 0) return;
  leftovers_signalled(&job->left, number, monotonic_ms());
  if (needs_running_processes(number)) send_signal(job, SIGCONT);
  /* Send SIGSTOP instead of SIGTSTP, which the kernel ignores for an orphaned process group such as the job's. */
  send_signal(job, number == SIGTSTP ? SIGSTOP : number);
}

void job_kill(struct job *job) {
  job_signal(job, SIGKILL);
  group_kill(job->group);
  job->killed = true;
  /* Close the output pipes, because no client reads the output of a killed job. */
  close_endpoint(&job->out[0]);
  close_endpoint(&job->out[1]);
  job_finish(job);
}

void job_limit_time(struct job *job, int64_t left_ms) {
  if (job->ended_ms != 0) return;
  job->limit_ms = monotonic_ms() + left_ms;
  add_timed(job);
}

static void enforce_limit(struct job *job, int64_t now) {
  /* A job that is being moved gets the signal on the node on which it continues. */
  if (job->migratable != NULL && (job->migratable->held || job->migratable->restoring)) {
    job->limit_ms = now + LINGER_MS;
    return;
  }
  job_signal(job, job->timed_out ? SIGKILL : SIGTERM);
  job->limit_ms = job->timed_out ? 0 : now + GRACE_PERIOD_MS;
  job->timed_out = true;
}

/* Returns whether the job's pipes hold unread output, which happens when the agent is slow. */
static bool has_unread(const struct job *job) {
  struct pollfd files[2] = {{.fd = job->out[0].file, .events = POLLIN}, {.fd = job->out[1].file, .events = POLLIN}};
  return poll(files, 2, 0) > 0 && ((files[0].revents | files[1].revents) & POLLIN) != 0;
}

static void check_output(struct job *job, int64_t now) {
  job->check_ms = now + LINGER_MS;
  if (waits_for_reader(job)) return;
  if (!job->killed) {
    job->killed = true;
    group_kill(job->group);
  } else if (!has_unread(job)) {
    /* All processes of the job were killed, so stop waiting: only a process outside the job can still hold the pipes open. */
    end_job(job);
  }
}

static bool is_due(int64_t time_ms, int64_t now) { return time_ms != 0 && time_ms <= now; }

/* Returns the time of the next check or limit, or INT64_MAX. */
static int64_t next_due_ms(void) {
  int64_t next = INT64_MAX;
  for (const struct job *job = timed; job != NULL; job = job->next_timed) {
    if (job->check_ms != 0 && job->check_ms < next) next = job->check_ms;
    if (job->limit_ms != 0 && job->limit_ms < next) next = job->limit_ms;
  }
  return next;
}

static void run_timers(int64_t now) {
  /* A job whose processes have ended must not count as timed out, so its exit is checked first. */
  jobs_reap();
  for (struct job *job = timed, *after; job != NULL; job = after) {
    after = job->next_timed;
    if (job->ended_ms == 0 && job->reaped && (is_due(job->check_ms, now) || is_due(job->limit_ms, now))) check_leftovers(job, now);
    else if (is_due(job->check_ms, now)) check_output(job, now);
  }
  for (struct job *job = timed; job != NULL; job = job->next_timed)
    if (is_due(job->limit_ms, now)) enforce_limit(job, now);
}

int jobs_check_timers(void) {
  if (timed == NULL) return -1;
  const int64_t now = monotonic_ms();
  if (next_due_ms() <= now) run_timers(now);
  const int64_t next = next_due_ms();
  return next == INT64_MAX ? -1 : next - now < INT32_MAX ? (int)(next - now) : INT32_MAX;
}
