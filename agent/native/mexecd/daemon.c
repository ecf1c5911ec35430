/*
 * mexecd is the agent's native helper. It does what Node.js cannot: it owns the local socket, gets each caller's identity from the
 * kernel, and starts job processes, relays their streams and reaps them. The agent starts it with one end of a socket pair and makes all
 * decisions. When the agent exits, mexecd kills every job but the detached ones. It stays for those, and the next agent connects to it
 * at SOCKET-PATH.daemon.
 *
 *     [PROVISION_JOB_CPUS=LIST] mexecd CONTROL-DESCRIPTOR [SOCKET-PATH]
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "connections.h"
#include "control.h"
#include "endpoint.h"
#include "file-sync.h"
#include "groups.h"
#include "job-cpus.h"
#include "jobs.h"
#include "stray-signals.h"
#include "../common/wire.h"

/* Without an agent, mexecd checks at this interval whether it is still needed. It keeps the results of ended jobs for a day. */
#define ALONE_CHECK_MS 1000
#define RESULTS_KEPT_MS 86400000

static struct endpoint signals = {.place = PLACE_SIGNALS};
/* The socket for the next agent. It is watched only while there is none. */
static struct endpoint successor = {.place = PLACE_CONTROL, .file = -1};
static char successor_path[PATH_MAX];

static void take_frame(enum frame type, uint32_t stream, uint8_t *payload, size_t length) {
  if (stream & CONNECTION_BIT) connection_take_frame(type, stream, payload, length);
  else if (type == FRAME_SPAWN) job_spawn(stream, payload, length, 0);
  else if (type == FRAME_SPAWN_MIGRATABLE && length >= 4) job_spawn(stream, payload + 4, length - 4, (pid_t)read32(payload));
  else if (type == FRAME_RESTORE) job_restore(stream, payload, length);
  else job_take_frame(type, stream, payload, length);
}

static void serve(const struct epoll_event *event) {
  struct endpoint *endpoint = event->data.ptr;
  /* An earlier event in this iteration may have closed the endpoint. */
  if (endpoint->file < 0) return;
  switch (endpoint->place) {
    case PLACE_LISTENER: connection_accept(); return;
    case PLACE_CONNECTION: connection_serve(endpoint, event->events); return;
    case PLACE_STDIN:
    case PLACE_STDOUT:
    case PLACE_STDERR: job_serve(endpoint, event->events); return;
    case PLACE_SYNC: sync_serve(endpoint); return;
    case PLACE_STATUS:
    case PLACE_SIGNALS:
    case PLACE_CONTROL: return;
  }
}

static void bury_dead(void) {
  struct signalfd_siginfo information[16];
  while (read(signals.file, information, sizeof information) > 0) continue;
  jobs_reap();
}

/* Reads no output of jobs, but still records when they exit. Returns false if the agent has gone. */
static bool await_slow_agent(int timeout) {
  const bool has_spoken = control_wait(signals.file, timeout);
  bury_dead();
  return !has_spoken || control_read(take_frame);
}

/* -1 stands for no limit. */
static int earlier(int one_ms, int other_ms) { return one_ms < 0 || (other_ms >= 0 && other_ms < one_ms) ? other_ms : one_ms; }

/* Runs one event loop iteration. Frames from the agent and exited processes are handled last, because both can free a job that a pending
 * epoll event still points to. Returns false when the agent has gone, or the next one has come. */
static bool round_once(void) {
  struct epoll_event events[128];
  const int timers_ms = jobs_check_timers(), sync_ms = syncs_check();
  const int timeout = earlier(earlier(timers_ms, sync_ms), successor.watched != 0 ? ALONE_CHECK_MS : -1);
  /* Call this before control_flush, because it queues frames that control_flush must send to the agent. */
  connections_flush();
  if (!control_flush()) return false;
  if (control_is_behind()) return await_slow_agent(timeout);
  const int count = endpoints_wait(events, (int)(sizeof events / sizeof *events), timeout);
  bool died = false, spoke = false;
  for (int i = 0; i < count; i++) {
    const struct endpoint *endpoint = events[i].data.ptr;
    if (endpoint->place == PLACE_SIGNALS || endpoint->place == PLACE_STATUS) died = true;
    else if (endpoint->place == PLACE_CONTROL) spoke = true;
    else serve(&events[i]);
  }
  if (spoke && (successor.watched != 0 || !control_read(take_frame))) return false;
  if (died) bury_dead();
  return true;
}

/* A removed socket means that no agent can come. */
static bool is_needed(int64_t *running_ms) {
  const struct kept_jobs kept = jobs_kept();
  if (kept.running > 0 || groups_shelter_jobs()) *running_ms = monotonic_ms();
  else if (kept.ended == 0 || access(successor_path, F_OK) != 0) return false;
  return monotonic_ms() - *running_ms < RESULTS_KEPT_MS;
}

/* Serves the detached jobs until the next agent has connected. Returns false if there are none. */
static bool outlive_agent(const char *path) {
  int64_t running_ms = monotonic_ms();
  connections_end();
  unlink(path);
  if (!is_needed(&running_ms)) return false;
  jobs_kill_unkept();
  control_end();
  /* The program that has started the agent may be waiting for the end of its output. */
  const int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
  dup2(null, STDOUT_FILENO);
  dup2(null, STDERR_FILENO);
  close(null);
  watch(&successor, EPOLLIN);
  int agent = -1;
  while (agent < 0 && is_needed(&running_ms))
    if (!round_once()) agent = accept4(successor.file, NULL, NULL, SOCK_CLOEXEC);
  watch(&successor, 0);
  if (agent >= 0) control_begin(agent);
  return agent >= 0;
}

static int fail(const char *what) {
  fprintf(stderr, "mexecd: %s: %s\n", what, strerror(errno));
  return 1;
}

static void raise_files(void) {
  struct rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) != 0) return;
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
}

int daemon_main(int argc, char **argv) {
  if (argc < 2) {
    fputs("mexecd is started by the agent; do not run it directly\n", stderr);
    return 2;
  }
  control_begin(atoi(argv[1]));
  raise_files();
  job_cpus_begin(getenv("PROVISION_JOB_CPUS"));
  signal(SIGPIPE, SIG_IGN);
  stray_signals_ignore();
  sigset_t children;
  sigemptyset(&children);
  sigaddset(&children, SIGCHLD);
  sigprocmask(SIG_BLOCK, &children, NULL);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  signals.file = signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
  if (signals.file < 0 || !endpoints_begin() || !jobs_begin()) return fail("cannot initialize");
  watch(&signals, EPOLLIN);
  char fault[512];
  const char *base = groups_begin(fault, sizeof fault);
  if (base == NULL) {
    fprintf(stderr, "mexecd: %s\n", fault);
    return 1;
  }
  const char *path = argv[2];
  if (path != NULL) snprintf(successor_path, sizeof successor_path, "%s.daemon", path);
  if (path != NULL && (successor.file = listen_at(successor_path, 0600)) < 0) return fail(successor_path);
  do {
    if (path != NULL && !connections_listen(path)) return fail(path);
    const uint32_t last_job = jobs_announce();
    tell(FRAME_READY, last_job, base, strlen(base));
    while (round_once()) continue;
  } while (path != NULL && outlive_agent(path));
  unlink(successor_path);
  groups_end();
  return 0;
}
