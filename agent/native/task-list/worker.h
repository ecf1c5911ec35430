/* The process that submits one task as a job, and writes its log. It leads a session, so only the list's signals reach it. */
#ifndef PROVISION_WORKER_H
#define PROVISION_WORKER_H

#include <signal.h>
#include <sys/types.h>

#include "../client/client.h"

/* Starts a worker, which ends as its command does. `options.loss` must be shared memory; it tells where the task ran, or why it did not.
 * `mask` is the command's signal mask. Returns the PID, or -1 with errno set. */
pid_t worker_start(struct run_options options, const char *command, const char *log, const sigset_t *mask);

/* Signals a worker that has not been reaped, and the processes of its task on this machine. */
void worker_signal(pid_t worker, int number);

#endif
