/* mpmake's state while make runs. */
#ifndef PROVISION_MPMAKE_H
#define PROVISION_MPMAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "../common/wire.h"
#include "../mpsh/question.h"
#include "build-state.h"
#include "jobserver.h"
#include "slots.h"
#include "summary.h"

#define RUNNING_MOST 4096

struct running {
  int connection; /* socket to the line's mpsh; -1 after mpmake has replied */
  int process;    /* pidfd of mpsh; -1 if the kernel does not support pidfds */
  pid_t pid;
  unsigned depth; /* the number of enclosing lines that have given up their slot */
  struct question *question;
  enum slots_choice choice;
  double since;
  unsigned pause_doublings;
  bool is_active; /* at the last sample */
};

struct driver {
  struct slots slots;
  struct running running[RUNNING_MOST];
  unsigned running_count;
  struct jobserver jobserver;
  struct build_state *build;
  struct build_setup *tool_setup; /* NULL without --run */
  int listener, signals, agent;
  pid_t make;
  struct buffer view; /* incomplete message from the agent */
  struct summary summary;
  double sampled; /* the time at which the activity of the local lines was last sampled */
  bool has_jobserver, has_used_nodes, warned_of_architecture;
};

/* Subscribes to the agent's load reports, and has the build listed as a job. Returns the socket, or -1 if there is no agent. */
int view_begin(bool any_architecture, char **argv);
/* Reads load reports and updates the number of remote slots. Sets it to 0 if the agent has disconnected. */
void view_read(struct driver *driver);

/* Returns the line whose first process has this PID, or NULL. */
struct running *line_of(struct driver *driver, pid_t pid);
/* Handles one message from the mpsh of a recipe line. Returns false if there is none. */
bool line_accept(struct driver *driver);
/* Assigns free slots to the waiting lines, oldest first. */
void lines_answer(struct driver *driver);
/* Releases the slot of a line whose mpsh has exited, and counts the line. */
void line_end(struct driver *driver, unsigned index);

int mpmake_main(int argc, char **argv);

#endif
