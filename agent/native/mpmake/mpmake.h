/* mpmake's state while make runs, shared by mpmake.c and mpmake-view.c. */
#ifndef PROVISION_MPMAKE_H
#define PROVISION_MPMAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "news.h"
#include "../mpsh/recipe.h"
#include "slots.h"
#include "../common/wire.h"

#define RUNNING_MOST 4096

struct running {
  int connection; /* socket to the recipe line's shell; -1 after mpmake has replied */
  int process;    /* pidfd of the shell; -1 if the kernel does not support pidfds */
  enum recipe_place place;
  bool held;
  pid_t pid;
  char command[32];
  enum slots_choice choice;
  double since;
  char *touched; /* directories that the recipe line may change */
  size_t touched_length;
};

struct driver {
  struct slots slots;
  struct running running[RUNNING_MOST];
  unsigned running_count, limit; /* `limit` is the value of -j; 0: use all slots */
  unsigned tokens;               /* jobserver tokens in the pipe or held by make processes */
  int token_pipe[2], listener, signals, agent;
  pid_t make;
  struct buffer view; /* incomplete message from the agent */
  unsigned done_here, done_away;
  struct news news;
  double began, busy_seconds, shown;
  bool progress, warned_of_program, warned_of_architecture;
  struct rlimit files_before;
};

/* Subscribes to the agent's load reports. Returns the socket, or -1 if there is no agent. */
int view_begin(bool any_architecture);
/* Reads load reports and updates the number of remote slots. Sets it to 0 if the agent has disconnected. */
void view_read(struct driver *driver);

#endif
