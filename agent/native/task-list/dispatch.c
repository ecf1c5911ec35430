#define _GNU_SOURCE
#include "dispatch.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/own-job.h"
#include "../client/signals.h"
#include "../common/leftovers.h"
#include "../mexecd/endpoint.h"
#include "failing-nodes.h"
#include "worker.h"

/* While the tasks are shorter than this, each core gets a second one, so that it does not idle while the next is being placed. */
#define SHORT_TASK_MS 1000
/* No task starts for this long after one was refused. The agent reports a change of capacity within that time. */
#define PAUSE_MS 1000
/* A task that is refused this often stops the list, because the others would probably be refused too. */
#define MAX_REFUSALS 3
/* Interrupted tasks are killed after this time. */
#define GRACE_MS 10000
/* A worker that has not killed its task this much later is waiting for a file server, which only SIGKILL interrupts. */
#define STUCK_MS 5000
#define TICK_MS 250

struct slot {
  pid_t worker; /* 0 if the slot is free */
  struct task *task;
  int64_t started_ms;
  int64_t timed_out_ms; /* 0 while the task is within its time limit */
  unsigned reported_moves;
};

struct loop {
  struct dispatch *dispatch;
  struct slot slots[MAX_RUNNING_TASKS];
  struct run_loss *losses; /* one for each slot, shared with its worker */
  unsigned running;
  struct task *again[MAX_RUNNING_TASKS]; /* tasks to repeat; they start before any new one, so they cannot outnumber the slots */
  unsigned again_count;
  unsigned node_tests;
  double mean_ms;
  int64_t paused_until_ms, connected_ms, kill_at_ms;
  int signals;
  sigset_t original_mask;
  bool is_waiting, has_explained_home, has_warned;
  char last_lost[128];
};

static bool is_stopping(const struct dispatch *dispatch) { return dispatch->stopped_by != 0 || dispatch->has_failed; }

static bool has_more(struct loop *loop) {
  struct dispatch *dispatch = loop->dispatch;
  const struct tasks *tasks = &dispatch->tasks;
  while (dispatch->next < tasks->count && !tasks->all[dispatch->next].is_due) dispatch->next++;
  return !is_stopping(dispatch) && (loop->again_count > 0 || dispatch->next < tasks->count);
}

static unsigned running_limit(const struct loop *loop) {
  const struct capacity *all = &loop->dispatch->capacity;
  if (all->tasks == 0) return 0;
  if (loop->dispatch->list->jobs > 0) return loop->dispatch->list->jobs;
  const unsigned capacity = all->tasks - machines_unused_capacity(&all->machines);
  /* A test does not wait for a free core, because the suspected machine is idle until it ends. */
  const unsigned limit = (loop->mean_ms < SHORT_TASK_MS ? 2 * capacity : capacity) + loop->node_tests;
  return limit < MAX_RUNNING_TASKS ? limit : MAX_RUNNING_TASKS;
}

static void journal_failed(struct dispatch *dispatch) {
  if (!dispatch->is_journal_broken) report_note(&dispatch->progress, "stopping: cannot write %s/journal: %s", dispatch->journal.directory, strerror(errno));
  dispatch->is_journal_broken = dispatch->has_failed = true;
}

void dispatch_record_setting(struct dispatch *dispatch, const char *name, const char *value) {
  struct buffer record = {0};
  journal_format_setting(&record, name, value);
  if (!dispatch->is_journal_broken && !journal_add_settings(&dispatch->journal, &record)) journal_failed(dispatch);
  free(record.data);
}

static void take_refusal(struct loop *loop, struct task *task, const char *reason) {
  struct dispatch *dispatch = loop->dispatch;
  loop->again[loop->again_count++] = task;
  loop->paused_until_ms = monotonic_ms() + PAUSE_MS;
  if (++task->refusals < MAX_REFUSALS || dispatch->has_failed) return;
  report_note(&dispatch->progress, "stopping: line %u cannot start: %s", task->line, reason);
  dispatch->has_failed = true;
}

static struct task *next_task(const struct loop *loop) {
  return loop->again_count > 0 ? loop->again[loop->again_count - 1] : &loop->dispatch->tasks.all[loop->dispatch->next];
}

static void start_task(struct loop *loop) {
  struct dispatch *dispatch = loop->dispatch;
  struct task *task = next_task(loop);
  if (!watch_task_starts(dispatch, task)) return;
  if (loop->again_count > 0) loop->again_count--;
  else dispatch->next++;
  struct slot *slot = loop->slots;
  char log[PATH_MAX];
  while (slot->worker != 0) slot++;
  struct run_options job = dispatch->job;
  job.loss = &loop->losses[slot - loop->slots];
  job.part_of = own_job_id();
  job.retries = 0;
  job.verbose = false;
  /* A refused task may fit only on the machines that it has avoided. */
  job.avoided = task->refusals == 0 ? machines_to_avoid(&dispatch->capacity.machines, task) : NULL;
  if (task->shares_file) appenders_start(&dispatch->appenders, &dispatch->capacity.machines, &dispatch->progress, task, &job);
  task->is_due = false;
  task->result = RESULT_LEFT;
  task->log_line = task->line;
  journal_log_path(&dispatch->journal, task, log);
  const pid_t worker = worker_start(job, &dispatch->shell, task, log, &loop->original_mask);
  if (worker < 0) {
    take_refusal(loop, task, strerror(errno));
    watch_task_ends(dispatch, task, false, 0);
    if (task->shares_file) appenders_end(&dispatch->appenders, false);
    return;
  }
  *slot = (struct slot){.worker = worker, .task = task, .started_ms = monotonic_ms()};
  loop->running++;
}

/* Returns false if the task has no attempt left. */
static bool repeat_lost(struct loop *loop, struct task *task, const char *node) {
  if (task->losses++ >= loop->dispatch->job.retries) return false;
  loop->again[loop->again_count++] = task;
  if (node[0] == '\0') {
    /* The local agent has stopped. The pause keeps the task from using up its attempts before the list has noticed that. */
    loop->paused_until_ms = monotonic_ms() + PAUSE_MS;
  } else if (strcmp(node, loop->last_lost) != 0) {
    report_note(&loop->dispatch->progress, "%s was lost; its tasks will run again", node);
    snprintf(loop->last_lost, sizeof loop->last_lost, "%.127s", node);
  }
  return true;
}

static void record_result(struct loop *loop, const struct slot *slot, const struct run_loss *loss, int status) {
  struct dispatch *dispatch = loop->dispatch;
  struct task *task = slot->task;
  task->result = loss->lost ? RESULT_LOST : WIFSIGNALED(status) ? RESULT_SIGNAL : WEXITSTATUS(status) == 0 ? RESULT_DONE : RESULT_STATUS;
  /* The task may have caught the signal and exited with status 0. */
  if (slot->timed_out_ms != 0 || loss->timed_out) task->result = RESULT_TIMEOUT;
  task->value = (uint8_t)(WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
  task->milliseconds = (uint32_t)(monotonic_ms() - slot->started_ms);
  task_set_node(task, loss->node[0] != '\0' ? loss->node : loss->nodes[0] != '\0' ? loss->nodes : dispatch->capacity.home);
  /* Quick failures would make long tasks seem short. */
  if (task->result == RESULT_DONE) loop->mean_ms += (task->milliseconds - loop->mean_ms) / 8;
  ++*(task->result == RESULT_DONE ? &dispatch->progress.done : &dispatch->progress.failed);
  /* A record after an incomplete one would be joined to it. */
  if (!dispatch->is_journal_broken && !journal_add(&dispatch->journal, task)) journal_failed(dispatch);
  if (dispatch->job.verbose) report_task(&dispatch->progress, &dispatch->journal, task);
  if (!is_stopping(dispatch)) failing_nodes_count(dispatch, task, task->shares_file || (loss->node[0] == '\0' && loss->reason[0] != '\0'));
}

/* The log cannot hold the reason. Only a limit on the size of files would spare the other tasks. */
static void log_failed(struct dispatch *dispatch, const struct task *task, int error) {
  if (dispatch->has_failed) return;
  dispatch->has_failed = error != EFBIG;
  report_note(&dispatch->progress, "%scannot write the log of line %u: %s", dispatch->has_failed ? "stopping: " : "", task->line, strerror(error));
}

static void report_move(struct loop *loop, struct slot *slot) {
  const struct run_loss *loss = &loop->losses[slot - loop->slots];
  if (!loop->dispatch->job.verbose || slot->worker == 0 || slot->reported_moves == loss->moves) return;
  slot->reported_moves = loss->moves;
  report_note(&loop->dispatch->progress, "line %u: moved from %s to %s", slot->task->line, loss->moved_from, loss->node);
}

static void end_task(struct loop *loop, struct slot *slot, int status) {
  const struct run_loss *loss = &loop->losses[slot - loop->slots];
  report_move(loop, slot);
  slot->worker = 0;
  loop->running--;
  /* An interrupted task is not done even with status 0, because it may have caught the signal and stopped early. */
  if (loop->dispatch->stopped_by != 0) return;
  watch_task_ends(loop->dispatch, slot->task, !loss->lost && status == 0, monotonic_ms() - slot->started_ms);
  if (slot->task->shares_file) appenders_end(&loop->dispatch->appenders, loss->lost);
  if (loss->warning[0] != '\0' && !loop->has_warned) {
    loop->has_warned = true;
    report_note(&loop->dispatch->progress, "warning: %s", loss->warning);
  }
  if (loss->output_error != 0) log_failed(loop->dispatch, slot->task, loss->output_error);
  if (loss->lost && loss->reason[0] != '\0') take_refusal(loop, slot->task, loss->reason);
  else if (!loss->lost || !repeat_lost(loop, slot->task, loss->nodes)) record_result(loop, slot, loss, status);
  if (loss->lost || loss->node[0] != '\0' || loss->reason[0] == '\0' || loop->has_explained_home) return;
  loop->has_explained_home = true;
  report_note(&loop->dispatch->progress, "line %u ran on this machine, and others may too: %s", slot->task->line, loss->reason);
}

static void reap_workers(struct loop *loop) {
  for (siginfo_t ended; ended.si_pid = 0, waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid != 0;) {
    struct slot *slot = loop->slots, *const end = loop->slots + MAX_RUNNING_TASKS;
    int status;
    while (slot < end && slot->worker != ended.si_pid) slot++;
    /* Kills what a worker has left running if it was killed itself. The group's ID cannot be reused until the worker is reaped. */
    if (slot < end) worker_signal(ended.si_pid, SIGKILL);
    waitpid(ended.si_pid, &status, 0);
    if (slot < end) end_task(loop, slot, status);
  }
}

static void signal_workers(const struct loop *loop, int number) {
  for (const struct slot *slot = loop->slots; slot < loop->slots + MAX_RUNNING_TASKS; slot++)
    if (slot->worker != 0) worker_signal(slot->worker, number);
}

static void kill_if_overdue(const struct slot *slot, int64_t kill_at_ms) {
  const int64_t overdue_ms = monotonic_ms() - kill_at_ms;
  if (overdue_ms >= STUCK_MS) worker_signal(slot->worker, SIGKILL);
  if (overdue_ms >= 0) worker_kill(slot->worker);
}

static void kill_workers(const struct loop *loop) {
  for (const struct slot *slot = loop->slots; slot < loop->slots + MAX_RUNNING_TASKS; slot++)
    if (slot->worker != 0) kill_if_overdue(slot, loop->kill_at_ms);
}

static void enforce_timeout(struct loop *loop) {
  const int64_t now = monotonic_ms();
  /* A task that has ended while the list was suspended keeps its result. */
  reap_workers(loop);
  for (struct slot *slot = loop->slots; slot < loop->slots + MAX_RUNNING_TASKS; slot++) {
    const struct run_loss *loss = &loop->losses[slot - loop->slots];
    /* Another node enforces the limit itself. */
    const int64_t started_ms = slot->worker == 0 || loss->node[0] != '\0' ? 0 : loss->started_ms;
    if (started_ms == 0 || now - started_ms < loop->dispatch->list->timeout_ms) continue;
    if (slot->timed_out_ms == 0) {
      slot->timed_out_ms = now;
      worker_signal(slot->worker, SIGTERM);
    }
    kill_if_overdue(slot, slot->timed_out_ms + GRACE_PERIOD_MS);
  }
}

static void take_signals(struct loop *loop) {
  struct dispatch *dispatch = loop->dispatch;
  for (struct signalfd_siginfo received; read(loop->signals, &received, sizeof received) == sizeof received;) {
    /* The tasks that have ended before an interrupt keep their results. */
    reap_workers(loop);
    if (received.ssi_signo == SIGCHLD) continue;
    if (dispatch->stopped_by != 0) {
      if (monotonic_ms() < loop->kill_at_ms) loop->kill_at_ms = monotonic_ms();
      continue;
    }
    dispatch->stopped_by = (int)received.ssi_signo;
    loop->kill_at_ms = monotonic_ms() + GRACE_MS;
    signal_workers(loop, dispatch->stopped_by);
    if (loop->running > 0) report_note(&dispatch->progress, "interrupted: stopping the running tasks; a second interrupt kills them");
  }
}

static void catch_signals(struct loop *loop) {
  static const int stopping[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
  const uint64_t ignored = signals_ignored();
  sigset_t signals;
  /* If the caller ignores SIGCHLD, the kernel discards the workers' exit statuses. */
  signal(SIGCHLD, SIG_DFL);
  sigemptyset(&signals);
  sigaddset(&signals, SIGCHLD);
  /* A signal that the caller ignores, as nohup does, would still be queued if it were blocked. */
  for (size_t i = 0; i < sizeof stopping / sizeof *stopping; i++)
    if (!(ignored >> (stopping[i] - 1) & 1)) sigaddset(&signals, stopping[i]);
  loop->signals = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  /* These become errors of the write that causes them. */
  sigaddset(&signals, SIGPIPE);
  sigaddset(&signals, SIGXFSZ);
  sigprocmask(SIG_BLOCK, &signals, &loop->original_mask);
}

/* Reconnects to an agent that has restarted, and explains why no task starts. */
static void check_capacity(struct loop *loop) {
  struct dispatch *dispatch = loop->dispatch;
  struct capacity *capacity = &dispatch->capacity;
  const bool was_waiting = loop->is_waiting;
  loop->is_waiting = capacity->tasks == 0;
  if (loop->is_waiting && !was_waiting) report_note(&dispatch->progress, "waiting: %s", capacity->is_known ? "no permitted node accepts jobs" : "the local agent has stopped");
  if (!dispatch->job.task || capacity->agent >= 0 || monotonic_ms() - loop->connected_ms < PAUSE_MS) return;
  loop->connected_ms = monotonic_ms();
  capacity_connect(capacity, &dispatch->job, dispatch->list->path, dispatch->working_directory);
}

static bool may_start(struct loop *loop) {
  if (!has_more(loop) || loop->running >= running_limit(loop) || monotonic_ms() < loop->paused_until_ms) return false;
  return !next_task(loop)->shares_file || appenders_may_start(&loop->dispatch->appenders);
}

void dispatch_tasks(struct dispatch *dispatch) {
  static struct loop loop;
  loop.dispatch = dispatch;
  /* The tasks count as long until the first ones have ended. */
  loop.mean_ms = 2 * SHORT_TASK_MS;
  loop.losses = mmap(NULL, MAX_RUNNING_TASKS * sizeof *loop.losses, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  must(loop.losses == MAP_FAILED ? NULL : loop.losses);
  catch_signals(&loop);
  dispatch->progress.began_ms = monotonic_ms();
  while (has_more(&loop) || loop.running > 0) {
    if (has_more(&loop)) check_capacity(&loop);
    /* Only one task starts between two checks for signals, because thousands of forks take seconds. */
    if (may_start(&loop)) start_task(&loop);
    if (dispatch->stopped_by != 0) kill_workers(&loop);
    for (unsigned i = 0; dispatch->job.migratable && i < MAX_RUNNING_TASKS; i++) report_move(&loop, &loop.slots[i]);
    report_progress(&dispatch->progress, loop.running);
    struct pollfd files[2] = {{.fd = loop.signals, .events = POLLIN}, {.fd = dispatch->capacity.agent, .events = POLLIN}};
    poll(files, 2, may_start(&loop) ? 0 : TICK_MS);
    if (files[0].revents != 0) take_signals(&loop);
    if (files[1].revents != 0) capacity_read(&dispatch->capacity);
    if (dispatch->list->timeout_ms > 0) enforce_timeout(&loop);
    if (!is_stopping(dispatch)) loop.node_tests = failing_nodes_test(dispatch);
  }
  if (!journal_close(&dispatch->journal)) journal_failed(dispatch);
}
