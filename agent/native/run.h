/* A command that runs elsewhere, as mexec has it: for the files that begin, feed and hear it. */
#ifndef PROVISION_RUN_H
#define PROVISION_RUN_H

#include <sys/types.h>

#include "client.h"

enum outcome { OUTCOME_NONE, OUTCOME_EXIT, OUTCOME_HOME, OUTCOME_LOST, OUTCOME_DONE };

struct output {
  int file;
  struct buffer pending;
  uint32_t ungranted; /* written and not yet granted again */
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
  /* the job */
  bool started, attached_tty, write_failed;
  char job[128], node[128];
  int interrupted_by; /* the last signal by which it was asked to end, or 0 */
  struct run_loss *loss;
  enum outcome outcome;
  bool signalled;
  int value;
};

/* Builds the request for the agent. `ignored`, `blocked`: the signals that were so when we were started, bit n-1 for n. */
void run_add_request(const struct run *run, struct buffer *request);
void run_add_process(const struct run *run, struct buffer *process, uint64_t ignored, uint64_t blocked);

/* Sends what can be sent now. */
void run_flush(struct run *run);
/* Takes what the agent has sent: output, the end, or why there is none. */
void run_read_agent(struct run *run);

/* Whether it is /dev/null. */
bool run_is_null_device(int file);
void run_look_at_input(struct run *run);
/* Whether there is input to be had and the job takes more of it. */
bool run_wants_input(const struct run *run);
void run_read_input(struct run *run);
/* Bytes that the command left unread are there for the next reader, as the lines of a script's loop. */
void run_give_back_input(const struct run *run, uint64_t consumed);

/* A job has started, the first or one in its place: it may send all that one may unasked, and is notified of closed outputs. */
void run_begin_outputs(struct run *run);
/* `stream`: 0 stdout, 1 stderr. Writes what can be written now. */
void run_write_output(struct run *run, int stream);
void run_take_output(struct run *run, int stream, const uint8_t *bytes, size_t length);

/* The command, on this machine: does not return where it could be begun. Returns mexec's status, of a detached one 0. */
int run_at_home(const struct run *run);

#endif
