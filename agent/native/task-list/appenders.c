#define _GNU_SOURCE
#include "appenders.h"

#include "../client/architecture.h"

void appenders_begin(struct appenders *appenders, const char *file) {
  snprintf(appenders->reason, sizeof appenders->reason, "several lines append to %.256s, and would overwrite each other from several machines", file);
}

static bool needs_machine(const struct appenders *appenders) {
  return appenders->machine == NULL || appenders->must_move || appenders->machine->capacity == 0;
}

bool appenders_may_start(const struct appenders *appenders) {
  return appenders->running == 0 || appenders->machine == NULL || !needs_machine(appenders);
}

/* Returns the next machine with capacity. That is `previous` only if no other has any. */
static struct machine *machine_after(const struct machines *machines, const struct machine *previous) {
  struct machine *each = previous != NULL ? previous->next : NULL;
  while (each == NULL || each->capacity == 0) each = each == NULL ? machines->first : each->next;
  return each;
}

void appenders_start(struct appenders *appenders, struct machines *machines, struct progress *progress, const struct task *task,
                     struct run_options *job) {
  appenders->running++;
  job->migratable = false;
  job->avoided = NULL;
  if (job->nodes == NULL && !architecture_is_foreign(job->architecture)) {
    job->stay = appenders->reason;
    return;
  }
  if (needs_machine(appenders)) {
    /* A task that has failed in an earlier run prefers another machine. */
    const bool has_failed = appenders->machine == NULL && task->node != NULL;
    appenders->machine = machine_after(machines, has_failed ? machines_get(machines, task->node) : appenders->machine);
    appenders->must_move = false;
    if (appenders->machine->capacity < machines->capacity)
      report_note(progress, "line %u runs only on %s, and others may too: %s", task->line, appenders->machine->name, appenders->reason);
  }
  job->nodes = appenders->machine->name;
}

void appenders_end(struct appenders *appenders, bool was_lost) {
  appenders->running--;
  appenders->must_move |= was_lost;
}
