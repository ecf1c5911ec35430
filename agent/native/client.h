/* What the commands of users have in common: the socket of the agent, and a command run by it. */
#ifndef PROVISION_CLIENT_H
#define PROVISION_CLIENT_H

#include "wire.h"

/* mexec's own failures; the command's status is whatever it is. */
#define STATUS_FAILED 255
#define STATUS_USAGE 2

/* A command that did not come to its end by the fault of a node or an agent. */
struct run_loss {
  bool lost;
  char nodes[4096]; /* that died under it, with commas between their names: not to be asked again */
};

struct run_options {
  const char *nodes;      /* a range, or NULL */
  const char *architecture; /* NULL: that of this machine */
  const char *directory;  /* NULL: the present one */
  const char *output;     /* of a detached command; NULL: by its name */
  const char *target;     /* of make, or NULL */
  const char *command;    /* whose memory is learned; NULL: by the first argument */
  struct run_loss *loss;  /* where it is recorded, kept over several runs; or NULL */
  uint64_t memory_mib;    /* 0: not said */
  unsigned cores;         /* 0: not said */
  unsigned retries;
  bool best, all, why, tty, detach, no_stdin, verbose, recipe, migratable;
  char **environment;     /* NULL: our own */
  char **arguments;       /* with NULL at its end; none only with `why` */
};

/* Runs a command where the agent says, here if there is no agent. Returns its status; does not return where it ended by a signal or ran here. */
int run_command(const struct run_options *options);

/* Connects to the agent. -1 with errno set where there is none. */
int connect_agent(void);

/* Sends one question and prints what comes. Returns the exit status. */
int ask_agent(const struct buffer *request);

/* "key":"text" of JSON, what is no UTF-8 replaced. */
void json_text(struct buffer *buffer, const char *key, const char *text);
void json_number(struct buffer *buffer, const char *key, uint64_t number);
void json_flag(struct buffer *buffer, const char *key, bool flag);

int mexec_main(int argc, char **argv);
int mps_main(int argc, char **argv);
int mkill_main(int argc, char **argv);

extern const char mexec_help[], mps_help[], mkill_help[], mpmake_help[];

_Noreturn void usage_fault(const char *program, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
