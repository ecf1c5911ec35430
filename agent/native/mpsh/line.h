/* The command line with which the library in make starts mpsh: sh MODE BUILD MAKE FILE ARGUMENT0 ARGUMENT... */
#ifndef PROVISION_LINE_H
#define PROVISION_LINE_H

#include "../mpmake/build-state.h"
#include "recipe.h"

#define LINE_MODE "--mpmake-line"
/* The program comes from Ninja or cargo. */
#define STEP_MODE "--mpmake-step"
#define RESTART_MODE "--mpmake-restart"
/* The number of arguments before ARGUMENT0. */
#define LINE_ARGUMENTS 5

#define ABANDONED_MESSAGE "mpmake: this step was not started, because mpmake has exited"

/* mpmake's makefile exports the current target in this variable. */
#define TARGET_VARIABLE "MPMAKE_TARGET"

/* The user lists the patterns of paths that are neither compared nor restored. */
#define IGNORE_VARIABLE "MPMAKE_IGNORE"

/* One program that make starts: a recipe line, or a call of $(shell). A step of another build tool and a command of mpcc are lines too. */
struct line {
  struct build_state *build;
  const char *make; /* the name with which make begins its messages */
  const char *file; /* the program, as execvp takes it */
  char **arguments;
  const char *target;
};

/* Executes the program of a `struct line`. If that fails, prints make's own message and returns make's status for it. */
int line_become(const void *context);

/* Waits for a slot, and runs the line here or on a node. `holder` is the PID of an enclosing line that has a local slot, or 0. */
int line_run(const struct line *line, const struct recipe *recipe, int holder);

int mpsh_main(int argc, char **argv);

#endif
