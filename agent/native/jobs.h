/* The jobs of this machine: processes that the agent has had made, each with a number that the agent gave it. */
#ifndef PROVISION_JOBS_H
#define PROVISION_JOBS_H

#include "endpoint.h"
#include "wire.h"

/* Before the first of them. False with errno set. */
bool jobs_begin(void);

/* Payloads of SPAWN and RESTORE. Failures are reported to the agent. */
void job_spawn(uint32_t id, uint8_t *payload, size_t length, bool migratable);
void job_restore(uint32_t id, uint8_t *payload, size_t length);
/* Any other frame of the agent for a job; nothing where it has ended meanwhile. */
void job_take_frame(enum frame type, uint32_t id, const uint8_t *payload, size_t length);
/* Something has happened at one of a job's streams. */
void job_serve(struct endpoint *endpoint, uint32_t events);

/* Takes note of processes that have ended. Frees jobs: no event still to be served may have one of them. */
void jobs_reap(void);
/* Ends jobs whose command has ended and whose outputs have not. Returns ms until it is to be called again, or -1. */
int jobs_check_ending(void);

#endif
