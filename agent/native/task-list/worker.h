/* The process that submits one task as a job, and writes its log. It leads a session, so only the list's signals reach it. */
#ifndef PROVISION_WORKER_H
#define PROVISION_WORKER_H

#include <signal.h>
#include <sys/types.h>

#include "../client/client.h"
#include "tasks.h"

/* Makes a worker kill its task and itself. The worker also gets it when the list dies. */
#define WORKER_KILL_SIGNAL SIGRTMAX

/* Starts a worker, which ends as its command does. `options.loss` must be shared memory; it tells where the task ran, or why it did not.
 * `mask` is the command's signal mask. Returns the PID, or -1 with errno set. */
pid_t worker_start(struct run_options options, const struct list_shell *shell, const struct task *task, const char *log, const sigset_t *mask);

/* Signals a worker that has not been reaped, and the process group of its task on this machine. */
void worker_signal(pid_t worker, int number);

/* Makes a worker kill all processes of its task, and then itself. */
void worker_kill(pid_t worker);

/* Ends the calling worker, and reports that its task could not start because `action` has failed with errno. */
_Noreturn void worker_refuse(struct run_loss *loss, const char *action);

#endif
