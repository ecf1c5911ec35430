#define _GNU_SOURCE
#include "own-job.h"

#include <ctype.h>
#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../mexecd/endpoint.h"
#include "../mexecd/process.h"
#include "detach.h"
#include "query.h"
#include "signals.h"
#include "terminal.h"

#define RECONNECT_MS 250
#define AGENT_AWAY_MS 3600000
/* An agent that exits can lose a report that it has been sent. A job that has run this long therefore waits for a confirmation. */
#define CONFIRMED_FROM_MS 20
#define CONFIRMATION_MS 1000

static char name[128];
static bool has_id;
static pid_t reporter;
static int64_t begun_ms, ended_ms;
static int connection = -1;
/* A shell that has replaced itself with mexec leaves the figures of its own children. */
static struct rusage inherited;

void own_job_set_id(const char *id) {
  has_id = id[0] != '\0';
  if (has_id) snprintf(name, sizeof name, "%s", id);
}

const char *own_job_id(void) { return has_id ? name : NULL; }

const char *own_job_name(void) {
  if (name[0] == '\0') snprintf(name, sizeof name, "%d", (int)getpid());
  return name;
}

void own_job_export(const struct run_options *options) {
  if (options->environment != NULL) environ = options->environment;
  setenv(JOB_VARIABLE, own_job_name(), 1);
}

void own_job_keep_connection(int file) { connection = file; }

void own_job_close_files(void) {
  const int first = STDERR_FILENO + 1;
  if (connection >= 0) connection = dup2(connection, first);
  process_close_files(first + (connection >= 0));
}

bool await_agent(void) {
  for (int waited_ms = 0; waited_ms < AGENT_AWAY_MS; waited_ms += RECONNECT_MS) {
    poll(NULL, 0, RECONNECT_MS);
    const int file = connect_agent();
    if (file >= 0) return close(file) == 0;
  }
  return false;
}

static uint64_t cpu_microseconds(const struct rusage *usage) {
  return (uint64_t)(usage->ru_utime.tv_sec + usage->ru_stime.tv_sec) * 1000000u + (uint64_t)(usage->ru_utime.tv_usec + usage->ru_stime.tv_usec);
}

static bool send_report(struct job_end end, const struct rusage *usage) {
  struct buffer request = {0};
  json_text(&request, "kind", "end");
  if (has_id) json_text(&request, "job", name);
  json_text(&request, "outcome", end.not_started ? "not-started" : end.timed_out ? "timeout" : WIFSIGNALED(end.status) ? "signalled" : "exited");
  if (WIFSIGNALED(end.status)) json_number(&request, "signal", (uint64_t)WTERMSIG(end.status));
  else json_number(&request, "status", (uint64_t)WEXITSTATUS(end.status));
  if (end.reason != NULL) json_text(&request, "reason", end.reason);
  json_number(&request, "endedAtMs", (uint64_t)ended_ms);
  json_number(&request, "cpuMicroseconds", cpu_microseconds(usage) - cpu_microseconds(&inherited));
  if (usage->ru_maxrss > inherited.ru_maxrss) json_number(&request, "peakKiB", (uint64_t)usage->ru_maxrss);
  const bool confirms = has_id && begun_ms > 0 && monotonic_ms() - begun_ms >= CONFIRMED_FROM_MS;
  json_flag(&request, "confirm", confirms);
  const int file = connection;
  connection = -1;
  return notify_agent(&request, file, confirms ? CONFIRMATION_MS : 0);
}

/* The caller must not wait for an agent that restarts, so a child delivers the report then. */
static void report(struct job_end end) {
  struct rusage usage;
  getrusage(RUSAGE_CHILDREN, &usage);
  if (send_report(end, &usage) || !has_id || fork() != 0) return;
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
  setsid();
  close(STDIN_FILENO);
  process_close_files(STDOUT_FILENO);
  if (chdir("/") != 0) _exit(0);
  while (await_agent() && !send_report(end, &usage)) continue;
  _exit(0);
}

/* agent/cluster/jobs/job-end.ts writes the same lines for a job on another node. */
static void append_failure(struct job_end end) {
  char what[200], node[140] = "", line[PATH_MAX];
  const int number = WTERMSIG(end.status);
  if (has_id) snprintf(node, sizeof node, " on %.*s", (int)strcspn(name, ":"), name);
  if (end.not_started) snprintf(what, sizeof what, "did not start");
  else if (end.timed_out) snprintf(what, sizeof what, "timed out%s", node);
  else if (!WIFSIGNALED(end.status)) snprintf(what, sizeof what, "exited with status %d%s", WEXITSTATUS(end.status), node);
  else if (sigabbrev_np(number) != NULL) snprintf(what, sizeof what, "was killed by SIG%s%s", sigabbrev_np(number), node);
  else snprintf(what, sizeof what, "was killed by signal %d%s", number, node);
  snprintf(line, sizeof line, "mexec: job %s %s%s%s", own_job_name(), what, end.reason != NULL ? ": " : "", end.reason != NULL ? end.reason : "");
  for (char *at = line; *at != '\0'; at++)
    if (iscntrl((unsigned char)*at)) *at = ' ';
  detach_append(line);
}

static void record(struct job_end end) {
  /* The worker of a task must not end the job of its list. */
  if (reporter != 0 && reporter != getpid()) return;
  reporter = 0;
  ended_ms = monotonic_ms();
  if (end.status != 0 && detach_has_returned()) append_failure(end);
  report(end);
}

static void record_exit(int status, void *unused) {
  (void)unused;
  if (getpid() == reporter) record((struct job_end){.status = W_EXITCODE(status & 0xff, 0)});
}

void own_job_begin(void) {
  reporter = getpid();
  begun_ms = monotonic_ms();
  getrusage(RUSAGE_CHILDREN, &inherited);
  on_exit(record_exit, NULL);
}

int own_job_end(struct job_end end) {
  if (end.timed_out) end.status = W_EXITCODE(STATUS_TIMEOUT, 0);
  record(end);
  if (WIFSIGNALED(end.status)) signals_die_by(WTERMSIG(end.status));
  return WEXITSTATUS(end.status);
}

int own_job_refuse(const char *format, ...) {
  char reason[PATH_MAX];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(reason, sizeof reason, format, arguments);
  va_end(arguments);
  say("%s", reason);
  getrusage(RUSAGE_CHILDREN, &inherited);
  return own_job_end((struct job_end){.status = W_EXITCODE(STATUS_FAILED, 0), .not_started = true, .reason = reason});
}

void own_job_report_unwritten(int error) {
  struct buffer request = {0};
  char reason[200];
  snprintf(reason, sizeof reason, "cannot write its output: %s", strerror(error));
  json_text(&request, "kind", "end");
  json_text(&request, "outcome", "exited");
  json_number(&request, "status", STATUS_FAILED);
  json_text(&request, "reason", reason);
  json_flag(&request, "confirm", true);
  notify_agent(&request, -1, CONFIRMATION_MS);
}
