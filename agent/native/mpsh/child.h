/* Runs an attempt at a recipe line in a child process, so that mpsh can act on its outcome. */
#ifndef PROVISION_CHILD_H
#define PROVISION_CHILD_H

#include <stdbool.h>

/* Calls `run` in a child, to which make's signals are forwarded, and returns the child's wait status. `is_futile` may be NULL. It is
 * called at growing intervals, and the child gets SIGTERM once it returns true. */
int child_run(int (*run)(const void *context), bool (*is_futile)(const void *context), const void *context);

/* Returns the signal with which the user or make has interrupted a child, or 0. */
int child_interruption(void);

/* Ends this process as a process with this wait status has ended. */
_Noreturn void end_as(int status);

#endif
