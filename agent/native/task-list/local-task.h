/* Runs a task on this machine as a node would, with the worker as the ancestor of all its processes. */
#ifndef PROVISION_LOCAL_TASK_H
#define PROVISION_LOCAL_TASK_H

#include "../client/client.h"

/* Each pass kills one generation. The limit is for processes that cannot be killed, such as those of sudo. */
#define KILL_PASSES 200
#define KILL_PAUSE_MS 5

/* Runs the command, copies its output to standard output, and returns its exit status. Does not return if a signal has killed it. */
int local_task_run(const struct run_options *options);

/* Kills all descendants of this process, except for detached jobs. It can be called in a signal handler. */
void local_task_kill(void);

#endif
