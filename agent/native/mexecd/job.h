/* mexecd's state for one job on this machine, shared by the files that start it, relay its streams and reap it. */
#ifndef PROVISION_JOB_H
#define PROVISION_JOB_H

#include <sys/resource.h>
#include <sys/types.h>

#include "endpoint.h"
#include "file-sync.h"
#include "groups.h"
#include "process.h"
#include "../common/wire.h"

struct job;

struct job_files {
  char *directory; /* the working directory; NULL for a job that has moved here */
  struct sync_wait refresh, flush;
  int gate; /* write end of the pipe on which the new process waits for the refresh, or -1 */
  void (*then)(struct job *job);
  int64_t flush_began_ms;
  uint64_t known_failure; /* number of the last refused write that is older than the job or has been reported */
  bool warned;
  bool failed; /* a server has refused a write that was probably the job's */
};

struct job {
  uint32_t id;
  pid_t pid;
  struct group *group;
  struct endpoint in, out[2];
  int rest; /* read end of the stdin pipe; used after the input ends, to count the bytes that the job did not read */
  struct buffer input;
  bool input_ends, terminal, reaped, killed;
  bool reports_read;  /* the client waits to learn that the job has read its first input; the pipe holds one page until then */
  uint32_t taken;     /* bytes of stdin written to the job but not yet acknowledged to the client with STDIN_GRANT */
  uint32_t credit[2]; /* flow control: bytes of stdout and stderr that may still be sent to the client */
  uint64_t consumed;  /* bytes of stdin that the job has read: all bytes written, minus those left in the pipe at the end */
  bool is_recipe;     /* the job is an observed line of mpmake */
  struct leftovers left; /* has the job's status */
  struct rusage usage;
  /* These are times of monotonic_ms, or 0. */
  int64_t started_ms, ended_ms; /* of the first and the last of its processes */
  int64_t limit_ms;             /* of the next signal of --timeout */
  int64_t check_ms;             /* of the next check of its processes, or of its output after their end */
  bool timed_out;
  struct job *next, *next_timed;
  bool is_timed;
  bool ended; /* only the flush remains before the exit is reported */
  struct job_files files;
  bool is_kept;     /* a detached job that cannot move: it outlives the agent, and remains after its end until FRAME_FORGET */
  bool is_reported; /* the exit of a kept job has been reported */
  uint64_t processor; /* CPU time in µs, set with the report */
  struct migratable *migratable; /* state for moving the job to another node; NULL unless it was started with --migratable */
};

/* Starts the job's process and creates its streams. Returns false with errno set on failure. */
bool job_start(struct job *job, const struct process *process, const struct owner *owner);

/* Helpers of job_start, also used for migratable jobs. `of_job` is the job's end of the pipe (0: read, 1: write). Failures set errno. */
int job_null_file(void);
bool job_make_pipe(int ends[2], int of_job, const struct owner *owner);
bool job_make_streams(struct job *job, const struct process *process, const struct owner *owner, int streams[3]);
void job_close_streams(const int streams[3]);
/* Like fork(2), but creates the child in the control group and on the CPUs of jobs, with the given clone(2) flags. */
pid_t job_fork(const struct group *group, uint64_t flags);

/* Writes as much buffered input to the job's stdin as is possible without blocking. */
void job_write_input(struct job *job);
void job_end_input(struct job *job);
/* Closes the job's stdin and discards the unread input. */
void job_close_input(struct job *job);
/* Notifies the client that the job has closed its stdin. */
void job_input_refused(struct job *job);

/* Forwards output to the agent. `stream` is 0 for stdout and 1 for stderr. Returns false at the end of the stream. */
bool job_read_output(struct job *job, int stream);
/* Handles a GRANT frame, which allows the job to send more output to the client. */
void job_grant_output(struct job *job, const uint8_t *payload, size_t length);
/* Handles a WINDOW frame: resizes the job's terminal. */
void job_resize(const struct job *job, const uint8_t *payload, size_t length);

/* Frees a job that has started. `processor` is its CPU time in µs. */
void job_remove(struct job *job, uint64_t processor);

/* Sends a signal to all processes of the job. */
void job_signal(struct job *job, int number);
/* Stops the job after this time. */
void job_limit_time(struct job *job, int64_t left_ms);
void job_cancel_timers(struct job *job);
void job_tell_exit(const struct job *job);
/* The next three functions can free the job. This one records the exit of its command. */
void job_exited(struct job *job, int status, const struct rusage *usage);
/* Kills the job's processes, and discards its output. */
void job_kill(struct job *job);
/* Reports the job's exit if its processes are over and its output has ended. */
void job_finish(struct job *job);

/* Sends a line to the job's standard error. The agent appends it to the output file of a detached job. */
void job_notify(const struct job *job, const char *text);
/* Notifies the user of the limits that an ended job has reached and of its killed processes, and adds the same to `reason`. */
void job_explain_end(const struct job *job, struct buffer *reason);

/* Starts the refresh for a new job. Sets `gate` to a descriptor for process_pass_gate, which the caller closes after the fork, or to 0 if
 * there is nothing to wait for. Returns false with errno set on failure. */
bool job_files_refresh(struct job *job, const char *directory, int *gate);
/* Flushes the shared directories and calls `then`, possibly at once. It replaces an earlier call that still waits. */
void job_files_flush(struct job *job, void (*then)(struct job *job));
/* Keeps a job that its user wants to stop from waiting for a silent server. */
void job_files_hurry(struct job *job);
void job_files_free(struct job *job);

#endif
