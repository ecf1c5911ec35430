/* Runs a task on this machine as a node would, with the worker as the ancestor of all its processes. */
#ifndef PROVISION_LOCAL_TASK_H
#define PROVISION_LOCAL_TASK_H

#include "../client/client.h"

/* Runs the command, copies its output to standard output, and returns its exit status. Does not return if a signal has killed it. */
int local_task_run(const struct run_options *options);

/* Kills all descendants of this process. It can be called in a signal handler. */
void local_task_kill(void);

#endif
