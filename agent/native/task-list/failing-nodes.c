#define _GNU_SOURCE
#include "failing-nodes.h"

#include <string.h>

#include "../mexecd/endpoint.h"

/* Until a task has succeeded elsewhere, a test waits this long and twice its task's time, because all tasks may be failing. */
#define TEST_DELAY_MS 5000

static void repeat_elsewhere(struct dispatch *dispatch, struct task *task) {
  const size_t index = (size_t)(task - dispatch->tasks.all);
  if (!task->may_repeat || machines_unused_capacity(&dispatch->capacity.machines) == 0) return;
  report_note(&dispatch->progress, "line %u runs again on another machine, because tasks keep failing on %s", task->line, task->node);
  task->is_due = task->is_repeated = true;
  task->may_repeat = false;
  dispatch->progress.failed--;
  if (index < dispatch->next) dispatch->next = index;
}

static void leave_out(struct dispatch *dispatch, struct machine *machine) {
  char log[PATH_MAX];
  const struct tasks *tasks = &dispatch->tasks;
  machine->state = MACHINE_LEFT_OUT;
  journal_log_path(&dispatch->journal, machine->last_failed, log);
  if (machine->last_failed->is_repeated) strcpy(strrchr(log, '.'), ".old");
  report_note(&dispatch->progress, "%s is left out, because tasks fail there and succeed elsewhere (log: %s)", machine->name, log);
  for (struct task *task = tasks->all; task < tasks->all + tasks->count; task++)
    if (task->may_repeat && strcmp(task->node, machine->name) == 0) repeat_elsewhere(dispatch, task);
}

static void end_test(struct dispatch *dispatch, const struct task *task) {
  struct machines *machines = &dispatch->capacity.machines;
  for (struct machine *each = machines->first_unused; each != NULL; each = each->next_unused) {
    if (each->state != MACHINE_TESTED || each->last_failed != task) continue;
    if (task->result == RESULT_DONE && strcmp(task->node, each->name) != 0) leave_out(dispatch, each);
    else machines_restore(machines, each, true);
  }
}

void failing_nodes_count(struct dispatch *dispatch, struct task *task, bool is_tied) {
  struct machines *machines = &dispatch->capacity.machines;
  if (task->is_repeated) end_test(dispatch, task);
  if (task->result == RESULT_LOST || (task->result != RESULT_DONE && (is_tied || task->is_repeated))) return;
  task->may_repeat = task->result != RESULT_DONE && dispatch->job.retries > 0;
  machines_count(machines, task, monotonic_ms());
  if (machines_get(machines, task->node)->state == MACHINE_LEFT_OUT) repeat_elsewhere(dispatch, task);
}

static void begin_test(struct dispatch *dispatch, struct machine *machine) {
  struct machines *machines = &dispatch->capacity.machines;
  struct task *task = machine->last_failed;
  if (dispatch->job.retries == 0) {
    /* No task may run twice, so the machine gets new ones after the others have completed some. */
    if (machines->done < machine->done_when_suspected + SUSPICIOUS_FAILURES) return;
    if (machine->is_on_probation) leave_out(dispatch, machine);
    else machines_restore(machines, machine, false);
  } else if (machines->done > machine->done || monotonic_ms() - machine->suspected_ms >= TEST_DELAY_MS + 2 * (int64_t)task->milliseconds) {
    repeat_elsewhere(dispatch, task);
    if (task->is_due) machine->state = MACHINE_TESTED;
  }
}

unsigned failing_nodes_test(struct dispatch *dispatch) {
  unsigned tests = 0;
  for (struct machine *each = dispatch->capacity.machines.first_unused; each != NULL; each = each->next_unused) {
    if (each->state == MACHINE_SUSPECTED) begin_test(dispatch, each);
    tests += each->state == MACHINE_TESTED;
  }
  return tests;
}
