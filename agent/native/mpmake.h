/* What mpmake keeps while make runs, for the files that do it. */
#ifndef PROVISION_MPMAKE_H
#define PROVISION_MPMAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "news.h"
#include "recipe.h"
#include "slots.h"
#include "wire.h"

#define RUNNING_MOST 4096

struct running {
  int connection; /* -1 once answered */
  int process;    /* pidfd; -1 if the kernel has none */
  enum recipe_place place;
  bool held;
  pid_t pid;
  char command[32];
  enum slots_choice choice;
  double since;
  char *touched; /* directories that it may change */
  size_t touched_length;
};

struct driver {
  struct slots slots;
  struct running running[RUNNING_MOST];
  unsigned running_count, limit; /* of -j; 0: as many as there are places */
  unsigned tokens;               /* in the pipe or with makes */
  int token_pipe[2], listener, signals, agent;
  pid_t make;
  struct buffer view; /* incomplete message from the agent */
  unsigned done_here, done_away;
  struct news news;
  double began, busy_seconds, shown;
  bool progress, warned_of_program, warned_of_architecture;
  struct rlimit files_before;
};

/* Asks the agent for the load, which it tells from then on. Returns its socket, or -1 where there is none. */
int view_begin(bool any_architecture);
/* Takes what has come, and from it how many recipes may be elsewhere; none where the agent has gone. */
void view_read(struct driver *driver);

#endif
