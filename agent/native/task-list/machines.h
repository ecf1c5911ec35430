/* Keeps the results of a run by machine, and finds the machines that fail more tasks than the others explain. */
#ifndef PROVISION_MACHINES_H
#define PROVISION_MACHINES_H

#include "tasks.h"

/* A machine is suspected after this many failures at the earliest. */
#define SUSPICIOUS_FAILURES 3u

/* Only a machine in the first state gets new tasks. */
enum machine_state {
  MACHINE_USED,
  MACHINE_SUSPECTED,
  MACHINE_TESTED, /* a task that it has failed is being repeated on another machine */
  MACHINE_LEFT_OUT,
};

struct machine {
  const char *name;
  struct machine *next, *next_unused;
  enum machine_state state;
  unsigned capacity; /* the tasks that it can run at once; 0 if it is down */
  unsigned done, failed;
  double recent_failures;  /* a failure adds 1, and a success reduces it */
  unsigned false_alarms;
  bool is_on_probation;    /* it was suspected, and has completed no task since */
  struct task *last_failed;
  int64_t suspected_ms;
  unsigned done_when_suspected; /* on all machines */
};

struct machines {
  struct machine *first, *first_unused;
  void *by_name;
  unsigned capacity; /* the sum of the machines' values */
  unsigned done, failed; /* `failed` omits the machines that have completed no task, because several can be broken */
};

/* Adds the machine if it is new. */
struct machine *machines_get(struct machines *machines, const char *name);

/* Replaces the capacities with those in a text such as "n001=4 n002=8", which is modified. */
void machines_set_capacities(struct machines *machines, char *text);

/* Returns the capacity of the machines that get no tasks. It is 0 if no other machine is available, because they are used then. */
unsigned machines_unused_capacity(const struct machines *machines);

/* Returns the names of the machines that a task should avoid, with commas between them, or NULL. It is valid until the next call. */
const char *machines_to_avoid(struct machines *machines, const struct task *task);

/* Counts a task's result, after which its machine can be suspected. */
void machines_count(struct machines *machines, struct task *task, int64_t now_ms);

/* Uses a machine again. After a false alarm, it takes twice as many failures to suspect it. */
void machines_restore(struct machines *machines, struct machine *machine, bool was_false_alarm);

#endif
