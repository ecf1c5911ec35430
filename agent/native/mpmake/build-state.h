/* The memory that mpmake shares with all processes of its build. They open it through /proc, so make inherits no descriptor of it. */
#ifndef PROVISION_BUILD_STATE_H
#define PROVISION_BUILD_STATE_H

#include <stdbool.h>
#include <stdint.h>

/* Holds the path of the state, and optionally ":" and the PID of the enclosing recipe line that has a local slot. Only lines that may
 * start make or mpcc receive this variable, and each build tool removes it before it reads its environment. */
#define BUILD_VARIABLE "MPMAKE_BUILD"

#define PROC_PATH_BYTES 40
#define SHARED_LIST_BYTES 65536
#define VERIFIED_ENTRIES (1u << 18)

struct token_pipe {
  char path[PROC_PATH_BYTES];
  uint64_t inode;
};

/* The part of the state that the library in make reads. */
struct build_setup {
  char program[PROC_PATH_BYTES], library[PROC_PATH_BYTES], makefile[PROC_PATH_BYTES];
  int jobserver[2]; /* the descriptors that MAKEFLAGS names, or -1 in a serial build */
  struct token_pipe local, cluster;
  unsigned tool_jobs; /* with --run, the most steps that the cluster could run at once; otherwise 0, and only make joins the build */
};

struct build_state {
  struct build_setup setup;
  char socket[80]; /* the abstract socket on which mpmake assigns slots */
  char job[128];   /* the ID of the build, which is known before a line leaves; empty without one */
  bool any_architecture, force_remote;
  uint64_t input;                      /* the inode of mpmake's standard input */
  char shared[SHARED_LIST_BYTES];      /* the list of mpwatch/shared-list.h */
  uint64_t verified[VERIFIED_ENTRIES]; /* a hash set of the files that a node is known to have as this machine has them */
};

/* Adds the variables that make the next make part of the build. `holder` is the PID of a line that has a local slot, or 0. */
void build_enter(const struct build_setup *setup, const char *path, int holder);

/* Removes those variables again. */
void build_leave(const struct build_setup *setup);

/* Maps the state that a value of BUILD_VARIABLE names, and sets `path` and `holder`. Returns NULL if mpmake has exited. */
struct build_state *build_open(const char *value, const char **path, int *holder);

#endif
