/* The init process (PID 1) of a job that can move between nodes. This interface must never change, because a running init may move to a
 * node with a newer mexecd. */
#ifndef PROVISION_JOB_INIT_H
#define PROVISION_JOB_INIT_H

#include <stdint.h>

/* mexecd sends this signal to init with sigqueue(3). The attached value is the signal that init forwards to the job's processes. */
#define INIT_FORWARD_SIGNAL 40
/* The pipe to which init writes one struct init_report when the job is over. */
#define INIT_STATUS_FILE 3

/* The argument after COMMAND_PID if the job is detached. */
#define INIT_DETACHED_ARGUMENT "detached"
/* The bits of `wait_status` from this one on are an `enum killed` (common/leftovers.h). */
#define INIT_KILLED_SHIFT 32

struct init_report {
  uint64_t wait_status, cpu_microseconds, resident_kib;
};

/* Runs `mexec-init COMMAND_PID [detached]` until the job is over. The kernel then kills what is left in the namespace.
 * The caller must block SIGCHLD and INIT_FORWARD_SIGNAL. */
int init_main(int argc, char **argv);

#endif
