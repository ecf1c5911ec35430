#define _GNU_SOURCE
#include "machines.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "../common/wire.h"

/* The failures of a machine are suspicious if a run of this length has at most this chance of producing them on a healthy one. */
#define MAX_CHANCE 0.05
/* While the other machines fail a smaller share of their tasks, a machine is also suspected if it fails only every second one. */
#define RARE_FAILURES 0.1

static int compare_machines(const void *left, const void *right) {
  return strcmp(((const struct machine *)left)->name, ((const struct machine *)right)->name);
}

struct machine *machines_get(struct machines *machines, const char *name) {
  struct machine **known = tfind(&(struct machine){.name = name}, &machines->by_name, compare_machines);
  if (known != NULL) return *known;
  struct machine *machine = must(malloc(sizeof *machine));
  *machine = (struct machine){.name = must(strdup(name)), .next = machines->first};
  must(tsearch(machine, &machines->by_name, compare_machines));
  return machines->first = machine;
}

void machines_set_capacities(struct machines *machines, char *text) {
  machines->capacity = 0;
  for (struct machine *each = machines->first; each != NULL; each = each->next) each->capacity = 0;
  for (char *entry = strtok(text, " "); entry != NULL; entry = strtok(NULL, " ")) {
    const char *name = strsep(&entry, "=");
    if (entry == NULL) continue;
    struct machine *machine = machines_get(machines, name);
    machine->capacity = (unsigned)atoi(entry);
    machines->capacity += machine->capacity;
  }
}

unsigned machines_unused_capacity(const struct machines *machines) {
  unsigned capacity = 0;
  for (const struct machine *each = machines->first_unused; each != NULL; each = each->next_unused) capacity += each->capacity;
  return capacity < machines->capacity ? capacity : 0;
}

static bool has_alternative(const struct machines *machines, const struct machine *machine) {
  return machines_unused_capacity(machines) + machine->capacity < machines->capacity;
}

static void add_name(struct buffer *names, const struct machine *machine) {
  if (names->length > 0) buffer_add8(names, ',');
  buffer_add(names, machine->name, strlen(machine->name));
}

const char *machines_to_avoid(struct machines *machines, const struct task *task) {
  static struct buffer names;
  names.length = 0;
  if (machines_unused_capacity(machines) > 0)
    for (const struct machine *each = machines->first_unused; each != NULL; each = each->next_unused) add_name(&names, each);
  /* A broken machine is always free, so the few tasks of a further run would fail there again. */
  const struct machine *last = task->result > RESULT_DONE ? machines_get(machines, task->node) : NULL;
  if (last != NULL && last->state == MACHINE_USED && last->done == 0 && has_alternative(machines, last)) add_name(&names, last);
  if (names.length == 0) return NULL;
  buffer_add8(&names, '\0');
  return (const char *)buffer_bytes(&names);
}

void machines_restore(struct machines *machines, struct machine *machine, bool was_false_alarm) {
  struct machine **link = &machines->first_unused;
  while (*link != machine) link = &(*link)->next_unused;
  *link = machine->next_unused;
  machine->state = MACHINE_USED;
  machine->recent_failures = 0;
  machine->false_alarms += was_false_alarm;
  machine->is_on_probation = !was_false_alarm;
}

static double failure_rate_elsewhere(const struct machines *machines, const struct machine *machine) {
  const double failed = machines->failed - (machine->done > 0 ? machine->failed : 0);
  return failed == 0 ? 0 : failed / (failed + machines->done - machine->done);
}

static bool is_suspicious(const struct machines *machines, const struct machine *machine) {
  if (machine->recent_failures < SUSPICIOUS_FAILURES << machine->false_alarms) return false;
  const double rate = failure_rate_elsewhere(machines, machine);
  double chance = machines->done + machines->failed;
  for (unsigned i = 1; i <= machine->recent_failures && chance > MAX_CHANCE; i++) chance *= rate;
  return chance <= MAX_CHANCE;
}

static void suspect(struct machines *machines, struct machine *machine, int64_t now_ms) {
  const bool is_last = !has_alternative(machines, machine);
  machine->state = MACHINE_SUSPECTED;
  machine->suspected_ms = now_ms;
  machine->done_when_suspected = machines->done;
  machine->next_unused = machines->first_unused;
  machines->first_unused = machine;
  /* If tasks fail on every machine, the cause is in the tasks. */
  for (struct machine *each = machine; is_last && each != NULL; each = each->next_unused)
    if (each->state == MACHINE_SUSPECTED) machines_restore(machines, each, true);
}

void machines_count(struct machines *machines, struct task *task, int64_t now_ms) {
  struct machine *machine = machines_get(machines, task->node);
  if (task->result == RESULT_DONE) {
    if (machine->done++ == 0) machines->failed += machine->failed;
    machines->done++;
    machine->is_on_probation = false;
    const bool keeps_failures = machine->recent_failures > 0 && failure_rate_elsewhere(machines, machine) < RARE_FAILURES;
    machine->recent_failures = keeps_failures ? machine->recent_failures - 0.5 : 0;
    return;
  }
  machine->failed++;
  machines->failed += machine->done > 0;
  machine->recent_failures++;
  if (machine->state != MACHINE_USED) return;
  machine->last_failed = task;
  if (is_suspicious(machines, machine)) suspect(machines, machine, now_ms);
}
