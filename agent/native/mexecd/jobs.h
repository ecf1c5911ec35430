/* The jobs on this machine: processes that mexecd starts for the agent. The agent assigns their IDs. */
#ifndef PROVISION_JOBS_H
#define PROVISION_JOBS_H

#include "endpoint.h"
#include "../common/wire.h"

/* Must be called before the first job starts. Returns false with errno set on failure. */
bool jobs_begin(void);

/* Handle SPAWN and RESTORE frames. Failures are reported to the agent. */
void job_spawn(uint32_t id, uint8_t *payload, size_t length, pid_t first_pid); /* `first_pid` is 0 unless the job is migratable */
void job_restore(uint32_t id, uint8_t *payload, size_t length);
/* Handles any other frame that the agent sends for a job. Ignores it if the job no longer exists. */
void job_take_frame(enum frame type, uint32_t id, const uint8_t *payload, size_t length);
/* Handles an epoll event on one of a job's streams. */
void job_serve(struct endpoint *endpoint, uint32_t events);

/* Reaps exited processes. This frees jobs, so do not call it while epoll events are still pending. */
void jobs_reap(void);
/* Enforces the jobs' time limits, and ends their waits. It frees jobs too. Returns the ms until the next call is due, or -1. */
int jobs_check_timers(void);

/* Detached jobs outlive the agent, unless they are migratable. */
struct kept_jobs { unsigned running, ended; };
struct kept_jobs jobs_kept(void);
void jobs_kill_unkept(void);
/* Reports the kept jobs to a new agent. Returns the highest ID of any job. */
uint32_t jobs_announce(void);

#endif
