/* Tests a suspected machine by repeating one of its failed tasks elsewhere, and leaves the machine out if that task succeeds. */
#ifndef PROVISION_FAILING_NODES_H
#define PROVISION_FAILING_NODES_H

#include "dispatch.h"

/* Handles a task's result. `is_tied`: the task could not have run on another machine. */
void failing_nodes_count(struct dispatch *dispatch, struct task *task, bool is_tied);

/* Queues the tests that are due. Returns the number of tests that have not ended. */
unsigned failing_nodes_test(struct dispatch *dispatch);

#endif
