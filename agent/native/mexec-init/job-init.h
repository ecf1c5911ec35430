/*
 * Process 1 of a migratable job's PID namespace. It moves with the job, so its interface with mexecd must stay the same in later releases.
 */
#ifndef PROVISION_JOB_INIT_H
#define PROVISION_JOB_INIT_H

#include <stdint.h>

/* Sent with sigqueue(3); its value is the signal for the command's process group. */
#define INIT_FORWARD_SIGNAL 40
/* The pipe to which init writes one struct init_report when the command has exited. */
#define INIT_STATUS_FILE 3

struct init_report {
  uint64_t wait_status, cpu_microseconds, resident_kib;
};

/* SIGCHLD and INIT_FORWARD_SIGNAL must be blocked. Returns when the namespace has no other process. */
int init_main(int argc, char **argv);

#endif
