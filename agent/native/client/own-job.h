/* The job whose end only this process can know: a command at home, a list or a build. */
#ifndef PROVISION_OWN_JOB_H
#define PROVISION_OWN_JOB_H

#include "client.h"

#define JOB_VARIABLE "MEXEC_JOB"

struct job_end {
  int status; /* as wait(2) returns it */
  bool timed_out, not_started;
  const char *reason; /* may be NULL */
};

void own_job_set_id(const char *id);
/* Returns the ID that the agent has given, or NULL. */
const char *own_job_id(void);
/* Returns that ID, or else the PID of the first caller. */
const char *own_job_name(void);

/* Makes `environ` the environment of the job's command. */
void own_job_export(const struct run_options *options);

/* Passes a connection on which the agent awaits the report. That is faster than a new one. */
void own_job_keep_connection(int file);
/* Closes all descriptors above standard error but that connection. */
void own_job_close_files(void);

/* Starts to count what the children use. If the process exits without own_job_end, its exit status is reported. */
void own_job_begin(void);
/* Reports the end to the agent, and a failure to the output file of a detached job. Returns the exit status, or dies by the signal. */
int own_job_end(struct job_end end);
/* Prints why the job cannot start, and ends it. Returns the exit status. */
int own_job_refuse(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Reports that the output of a job on another node could not be written, with this errno. */
void own_job_report_unwritten(int error);

/* Waits until an agent accepts connections. Returns false if none has for an hour. */
bool await_agent(void);

#endif
