/* Code shared by the user commands: connecting to the agent, sending requests and running a command. */
#ifndef PROVISION_CLIENT_H
#define PROVISION_CLIENT_H

#include "../common/wire.h"

/* Exit statuses for mexec's own failures. The command's exit status is passed on unchanged. */
#define STATUS_FAILED 255
#define STATUS_USAGE 2
#define STATUS_TIMEOUT 124

/* Records where a command ran, and that it did not finish because a node or an agent failed. */
struct run_loss {
  bool lost;
  char node[128];   /* the node on which the last attempt started, or to which it has moved; empty if it did not start */
  char moved_from[128]; /* the node that the job has left last */
  _Atomic unsigned moves; /* is raised after `node` and `moved_from` have been set */
  bool declined;    /* the agent chose no other node for a recipe line, which therefore has not run */
  bool timed_out;   /* the node has stopped a task at its time limit */
  int output_error; /* the errno with which writing the command's output has failed, or 0 */
  char nodes[4096]; /* comma-separated names of the nodes that failed; a retry excludes them */
  char reason[512]; /* why the agent has refused the command, or has kept it on this machine */
  char locale[256];   /* how the locales of the nodes differ, if that has kept a recipe line on this machine */
  char warning[320];  /* the agent's last warning about the chosen node */
  int64_t started_ms; /* the monotonic time at which the command started, after any wait for a slot */
};

struct run_options {
  const char *nodes;      /* a node range, or NULL */
  const char *avoided;    /* comma-separated names of nodes that the first attempt excludes, or NULL */
  const char *architecture; /* NULL: this machine's architecture */
  const char *directory;  /* NULL: the current directory */
  const char *output;     /* output file of a detached command */
  const char *part_of;    /* the ID of the build or list whose record covers this job, or NULL */
  const char *stay;       /* why the job must run on this machine, or NULL */
  const char *target;     /* the make target, or NULL */
  const char *command;    /* name under which the agent records memory use; NULL: derived from the first argument */
  struct run_loss *loss;  /* output: collects the node and agent failures of all attempts; may be NULL */
  uint64_t memory_mib;    /* 0: not specified */
  unsigned cores;         /* 0: not specified */
  int64_t timeout_ms;     /* 0: no limit */
  unsigned retries;
  bool best, all, why, json, tty, detach, no_stdin, verbose, recipe, migratable, now;
  bool needs_locale;      /* a recipe line must go to a node that has its locale, as every other job does */
  bool task;              /* a line of a list: its range may include nodes that are down, and it needs the agent */
  /* Runs the command on this machine and returns its exit status. NULL: run_as_parent. */
  int (*run_here)(const struct run_options *options);
  char **environment;     /* NULL: this process's environment */
  char **arguments;       /* NULL-terminated and not empty */
};

/* Runs a command on the node that the agent selects, or locally if there is no agent, and returns its exit status. Does not return if a
 * signal killed the command. */
int run_command(const struct run_options *options);

/* Returns the number of cores on which this process may run. Exits with a message if --cores asks for more. Call it only without an agent. */
unsigned require_cores(const struct run_options *options);

/* Connects to the agent. Returns the socket, or -1 with errno set. */
int connect_agent(void);

#define USUAL_AGENT_SOCKET "/run/provision/agent.sock"
const char *agent_socket(void);

/* Sends one request and prints the response. Returns the exit status. */
int ask_agent(const struct buffer *request);

/* Appends "key":"text" to a JSON object. Invalid UTF-8 is replaced with U+FFFD. */
void json_text(struct buffer *buffer, const char *key, const char *text);
/* Appends only the quoted text. */
void json_string(struct buffer *buffer, const char *text);
void json_number(struct buffer *buffer, const char *key, uint64_t number);
void json_flag(struct buffer *buffer, const char *key, bool flag);

/* Appends the width of `output` if it is a terminal. Standard output must be one too, so that "| cat" always shows a whole table. */
void json_table_width(struct buffer *buffer, int output);

int mexec_main(int argc, char **argv);
int mps_main(int argc, char **argv);
int mkill_main(int argc, char **argv);

extern const char mexec_help[], mps_help[], mkill_help[], mpmake_help[], mpcc_help[];

_Noreturn void usage_fault(const char *program, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
