/* The command line with which the library in make starts mpsh: sh MODE BUILD MAKE FILE ARGUMENT0 ARGUMENT... */
#ifndef PROVISION_LINE_H
#define PROVISION_LINE_H

#include "../mpmake/build-state.h"

#define LINE_MODE "--mpmake-line"
#define RESTART_MODE "--mpmake-restart"
/* The number of arguments before ARGUMENT0. */
#define LINE_ARGUMENTS 5

/* mpmake's makefile exports the current target in this variable. */
#define TARGET_VARIABLE "MPMAKE_TARGET"

/* One program that make starts: a recipe line, or a call of $(shell). */
struct line {
  struct build_state *build;
  const char *make; /* the name with which make begins its messages */
  const char *file; /* the program, as execvp takes it */
  char **arguments;
  const char *target;
};

int mpsh_main(int argc, char **argv);

#endif
