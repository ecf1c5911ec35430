/* A job of this machine as mexecd has it, for the files that make, feed and bury it. */
#ifndef PROVISION_JOB_H
#define PROVISION_JOB_H

#include <sys/resource.h>
#include <sys/types.h>

#include "endpoint.h"
#include "groups.h"
#include "process.h"
#include "wire.h"

struct job {
  uint32_t id;
  pid_t pid;
  struct group *group;
  struct endpoint in, out[2];
  int rest; /* of stdin, once it has ended: the pipe's other end, to see at last how much nobody read */
  struct buffer input;
  bool input_ends, terminal, reaped, killed;
  uint32_t taken;     /* bytes of stdin that left `input` and are not yet granted again */
  uint32_t credit[2]; /* bytes of output that may still be sent */
  uint64_t consumed;  /* bytes of stdin that the job has read: all that were written, less what lay in the pipe in the end */
  int status;
  struct rusage usage;
  int64_t deadline;
  struct job *next, *next_ending;
  bool ending;
  struct migratable *migratable; /* NULL for other jobs */
};

/* Makes the process, with its streams. False with errno set. */
bool job_start(struct job *job, const struct process *process, const struct owner *owner);

/* The steps of job_start. Streams without a pipe are job_null_file(); `of_job` is the index of the job's end. False with errno set. */
int job_null_file(void);
bool job_make_pipe(int ends[2], int of_job, const struct owner *owner);
bool job_make_streams(struct job *job, const struct process *process, const struct owner *owner, int streams[3]);
void job_close_streams(const int streams[3]);
/* Like fork(2), into the control group and with these flags of clone(2). */
pid_t job_fork(const struct group *group, uint64_t flags);

/* The command has exited. Frees the job if all its output has been read. */
void job_exited(struct job *job, int status, const struct rusage *usage);
/* Kills and frees a job whose command never ran, and reports the error. */
void job_abandon(struct job *job, const char *error);

/* Sends on what the job has been given, as far as it takes it now. */
void job_write_input(struct job *job);
void job_end_input(struct job *job);
/* What the job has not read by now it never will. */
void job_close_input(struct job *job);
/* The job has closed it. */
void job_input_refused(struct job *job);

/* `stream`: 0 stdout, 1 stderr. False when it has come to its end. */
bool job_read_output(struct job *job, int stream);
/* Payload of GRANT. */
void job_grant_output(struct job *job, const uint8_t *payload, size_t length);
/* Payload of WINDOW. */
void job_resize(const struct job *job, const uint8_t *payload, size_t length);

#endif
