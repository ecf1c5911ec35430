#define _GNU_SOURCE
#include "file-sync.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <unistd.h>

#include "nfs-mounts.h"
#include "../common/wire.h"

/* A round that gets no reply from the server for this long holds up only the jobs that work in its file system. */
#define SILENCE_MS 10000
#define SAMPLE_MS 1000
/* Each refresh also drops the names that the running compilers have looked up. Patient waits therefore share one in this time. */
#define SHARED_REFRESH_MS 500
#define CPU_SAMPLE_MS 20

struct file_system {
  dev_t device;
  char *path; /* its first mount point; NULL after the last has been unmounted */
  bool read_only;
  struct endpoint worker;
  enum sync_kind wanted; /* the kind of the next round; 0 if none is needed */
  uint64_t running;      /* the last ticket that the running round covers; 0 between rounds */
  uint64_t covered;      /* the last ticket that a finished round has covered */
  uint64_t received_bytes;
  int64_t sampled_ms, progress_ms;
  struct file_system *next;
};

static struct mount_table table;
static struct file_system *systems;
static struct sync_wait *waits;
static uint64_t last_ticket;
static int64_t refreshed_ms;
static struct write_failure last_failure;

const struct write_failure *sync_last_write_failure(void) { return &last_failure; }

static struct file_system *system_of(dev_t device) {
  struct file_system *system = systems;
  while (system != NULL && system->device != device) system = system->next;
  if (system != NULL) return system;
  system = must(calloc(1, sizeof *system));
  system->device = device;
  system->worker = (struct endpoint){.place = PLACE_SYNC, .file = -1, .owner = system};
  system->next = systems;
  return systems = system;
}

static void update_systems(void) {
  if (!mount_table_update(&table)) return;
  for (struct file_system *system = systems; system != NULL; system = system->next) {
    free(system->path);
    system->path = NULL;
  }
  for (size_t i = 0; i < table.count; i++) {
    const struct mount_point *point = &table.points[i];
    struct file_system *system = point->shared ? system_of(point->device) : NULL;
    if (system == NULL || system->path != NULL) continue;
    system->path = must(strdup(point->path));
    system->read_only = point->flags & MS_RDONLY;
  }
}

static bool is_needed(const struct file_system *system, enum sync_kind kind) {
  return system->path != NULL && (kind == SYNC_REFRESH || !system->read_only);
}

static bool waits_for(const struct sync_wait *wait, const struct file_system *system) {
  return is_needed(system, wait->kind) && system->covered < wait->ticket && (system->wanted != 0 || system->running != 0);
}

static void request_round(struct sync_wait *wait) {
  for (struct file_system *system = systems; system != NULL; system = system->next)
    if (is_needed(system, wait->kind) && system->wanted < wait->kind) system->wanted = wait->kind;
  wait->ticket = ++last_ticket;
  if (wait->is_patient) refreshed_ms = monotonic_ms();
}

bool sync_begin(struct sync_wait *wait, enum sync_kind kind) {
  sync_cancel(wait);
  update_systems();
  for (const struct file_system *system = systems; system != NULL; system = system->next) wait->waiting |= is_needed(system, kind);
  if (!wait->waiting) return false;
  wait->kind = kind;
  wait->ticket = 0;
  if (!wait->is_patient) request_round(wait);
  wait->next = NULL;
  struct sync_wait **end = &waits;
  while (*end != NULL) end = &(*end)->next;
  *end = wait;
  return true;
}

void sync_cancel(struct sync_wait *wait) {
  if (!wait->waiting) return;
  struct sync_wait **place = &waits;
  while (*place != wait) place = &(*place)->next;
  *place = wait->next;
  wait->waiting = false;
  free(wait->result.warning);
  free(wait->result.failure);
  wait->result = (struct sync_result){0};
}

static void warn(struct sync_wait *wait, const struct file_system *system, const char *reason) {
  char **text = &wait->result.warning;
  if (*text == NULL && asprintf(text, "files in %s may be out of date: %s", system->path, reason) < 0) *text = NULL;
}

static void end_round(struct file_system *system, const struct sync_report *report) {
  if (report->write_error != 0 && system->path != NULL) {
    last_failure.number++;
    last_failure.found_ms = monotonic_ms();
    /* The kernel reports every cause except a full disk as EIO. */
    snprintf(last_failure.text, sizeof last_failure.text, "the server of %.150s refused a write: %s", system->path,
             report->write_error == EIO ? "quota exceeded or I/O error" : strerror(report->write_error));
  }
  for (struct sync_wait *wait = waits; wait != NULL; wait = wait->next) {
    if (!waits_for(wait, system)) continue;
    if (report->error != 0 && wait->ticket <= system->running) warn(wait, system, strerror(report->error));
    for (unsigned i = 0; i < report->user_count; i++)
      if (report->users[i] == wait->uid && wait->result.failure == NULL) wait->result.failure = must(strdup(last_failure.text));
  }
  system->covered = system->running;
  system->running = 0;
}

static void fail_round(struct file_system *system, int error) {
  close_endpoint(&system->worker);
  if (system->running != 0) end_round(system, &(struct sync_report){.error = error});
}

void sync_serve(struct endpoint *endpoint) {
  struct sync_report report;
  const ssize_t got = recv(endpoint->file, &report, sizeof report, MSG_DONTWAIT);
  if (got == sizeof report) end_round(endpoint->owner, &report);
  else if (got >= 0 || (errno != EAGAIN && errno != EINTR)) fail_round(endpoint->owner, ECANCELED);
}

static void start_round(struct file_system *system, int64_t now) {
  const uint8_t kind = system->wanted;
  system->wanted = 0;
  system->running = last_ticket;
  system->sampled_ms = system->progress_ms = now;
  if (system->worker.file < 0) system->worker.file = sync_worker_start(system->device);
  watch(&system->worker, EPOLLIN);
  if (system->worker.file < 0 || send(system->worker.file, &kind, 1, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) fail_round(system, errno);
}

/* Distinguishes a long flush from a silent server by the replies that the mount receives. */
static void sample_progress(struct file_system *system, int64_t now) {
  if (now - system->sampled_ms < SAMPLE_MS) return;
  const uint64_t received = mount_received_bytes(system->path);
  if (received != system->received_bytes) system->progress_ms = now;
  system->received_bytes = received;
  system->sampled_ms = now;
}

static void run_systems(int64_t now) {
  for (struct file_system **place = &systems, *system; (system = *place) != NULL;) {
    if (system->path == NULL) {
      *place = system->next;
      close_endpoint(&system->worker);
      free(system);
      continue;
    }
    if (system->running != 0) sample_progress(system, now);
    else if (system->wanted != 0) start_round(system, now);
    place = &system->next;
  }
}

static bool can_skip(const struct sync_wait *wait, const struct file_system *system) {
  if (system->running == 0 || system->sampled_ms - system->progress_ms < SILENCE_MS) return false;
  const struct mount_point *mount = wait->directory == NULL ? NULL : mount_containing(&table, wait->directory);
  return mount == NULL || mount->device != system->device;
}

static bool is_over(struct sync_wait *wait) {
  if (wait->ticket == 0) return false;
  for (const struct file_system *system = systems; system != NULL; system = system->next)
    if (waits_for(wait, system) && !can_skip(wait, system)) return false;
  for (const struct file_system *system = systems; system != NULL; system = system->next)
    if (waits_for(wait, system)) warn(wait, system, "its server does not respond");
  return true;
}

/* The kernel's count of runnable threads includes this one. */
static bool are_cpus_busy(void) {
  long runnable = 0;
  FILE *load = fopen("/proc/loadavg", "re");
  if (load == NULL) return false;
  const bool is_read = fscanf(load, "%*s %*s %*s %ld", &runnable) == 1;
  fclose(load);
  return is_read && runnable > sysconf(_SC_NPROCESSORS_ONLN);
}

/* Requests a round for the patient waits if one is due. Returns true if they go on waiting. */
static bool defer_patient(void) {
  struct sync_wait *wait = waits;
  while (wait != NULL && wait->ticket != 0) wait = wait->next;
  if (wait != NULL && monotonic_ms() - refreshed_ms < SHARED_REFRESH_MS && are_cpus_busy()) return true;
  for (; wait != NULL; wait = wait->next)
    if (wait->ticket == 0) request_round(wait);
  return false;
}

int syncs_check(void) {
  if (systems == NULL && waits == NULL) return -1;
  const bool is_deferring = defer_patient();
  run_systems(monotonic_ms());
  const uint64_t started = last_ticket;
  for (struct sync_wait **place = &waits, *wait; (wait = *place) != NULL;) {
    if (!is_over(wait)) {
      place = &wait->next;
      continue;
    }
    *place = wait->next;
    wait->waiting = false;
    const struct sync_result result = wait->result;
    wait->result = (struct sync_result){0};
    wait->done(wait->owner, &result);
    free(result.warning);
    free(result.failure);
    /* The callback can have cancelled other waits. */
    place = &waits;
  }
  return last_ticket != started ? 0 : is_deferring ? CPU_SAMPLE_MS : waits != NULL ? SAMPLE_MS : -1;
}
