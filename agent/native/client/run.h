/* mexec's state for one remote command, shared by run.c and the run-*.c files. */
#ifndef PROVISION_RUN_H
#define PROVISION_RUN_H

#include <sys/types.h>

#include "client.h"

enum outcome { OUTCOME_NONE, OUTCOME_EXIT, OUTCOME_HOME, OUTCOME_LOST, OUTCOME_DONE, OUTCOME_RECONNECT };

struct output {
  int file;
  struct buffer pending;
  uint32_t ungranted; /* bytes written to `file` but not yet acknowledged to the job with a GRANT frame */
  bool closed;
};

struct run {
  const struct run_options *options;
  int socket;
  struct buffer to_agent, from_agent;
  struct output out[2];
  /* stdin */
  bool input_open, input_is_terminal, input_seekable, input_null;
  off_t input_start;
  uint64_t input_sent;
  uint32_t input_credit;
  bool input_is_pipe, may_peek; /* `may_peek`: the node obeys PROCESS_STDIN_PEEKED, and no input has been sent yet */
  char peeked[PEEK_BYTES];      /* input that has been sent, but is still in the pipe */
  size_t peeked_length;
  /* the job */
  bool is_resumed;  /* the agent knows the job from an earlier connection */
  unsigned retries; /* that are left */
  bool started, attached_tty, write_failed;
  char job[128], node[128];
  int interrupted_by; /* the last SIGINT, SIGQUIT or SIGTERM that was forwarded, or 0 */
  struct run_loss *loss;
  enum outcome outcome;
  bool signalled;
  int value;
};

/* Build the REQUEST and PROCESS payloads. `ignored` and `blocked` are mexec's signal sets at startup (bit n-1 for signal n). */
void run_add_request(const struct run *run, struct buffer *request);
void run_add_process(const struct run *run, struct buffer *process, uint64_t ignored, uint64_t blocked);

/* Sends queued frames to the agent without blocking. */
void run_flush(struct run *run);
/* Reads and handles frames from the agent: output, the exit status or an error. */
void run_read_agent(struct run *run);

/* Returns whether the descriptor refers to /dev/null. */
bool run_is_null_device(int file);
void run_look_at_input(struct run *run);
/* Returns whether standard input is still open and the job can accept more of it. */
bool run_wants_input(const struct run *run);
void run_read_input(struct run *run);
/* Seeks stdin back to the first byte that the command did not read, so that the next program (as in a `while read` loop) gets it. */
void run_give_back_input(const struct run *run, uint64_t consumed);

/* Returns whether standard input is an unnamed pipe. */
bool run_can_peek(void);
/* Sends the first input without removing it from the pipe. Returns false if it has to be read in the usual way. */
bool run_peek_input(struct run *run);
/* Removes the bytes that the job has read from the pipe. */
void run_consume_peeked(struct run *run, uint64_t count);

/* Called when the job starts or is retried. Resets flow control and notifies the job of outputs that are already closed. */
void run_begin_outputs(struct run *run);
/* Writes pending output without blocking. `stream` is 0 for stdout and 1 for stderr. */
void run_write_output(struct run *run, int stream);
void run_take_output(struct run *run, int stream, const uint8_t *bytes, size_t length);

/* Both run the command on this machine and return its exit status. They do not return if a signal has killed it. */
int run_at_home(const struct run *run);
int run_as_parent(const struct run_options *options);

/* Notes how many processes the kernel has killed in this control group. It does nothing on a machine without limits. */
void memory_kills_begin(void);
/* Returns a notice if there are more by now, or NULL. */
const char *memory_kills_notice(void);
/* Prints that notice, if there is one. */
void memory_kills_say(void);

#endif
