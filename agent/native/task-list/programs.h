/* Finds the programs and scripts that the lines of a list run, and the variables that they expand. */
#ifndef PROVISION_LIST_PROGRAMS_H
#define PROVISION_LIST_PROGRAMS_H

#include "../client/script.h"
#include "tasks.h"

/* The value of a program that does not exist. */
#define PROGRAM_MISSING "missing"

/* A program, a function or a variable on which results depend. */
struct program {
  char *name;             /* "./simulate", "python3", "/opt/run", "train()" or "$SIZE" */
  char value[33];         /* a digest of its content; empty until a line uses it */
  struct buffer callees;  /* a pointer to each program that a script or function runs */
  bool is_ignored;        /* a line writes or builds it, or it belongs to the login */
  bool builds;            /* it runs a tool such as make */
  bool is_compiled;
  uint32_t checked_for;   /* the position of the result with which stale.c has compared it last */
};

struct program_use {
  const struct task *task;
  struct program *program;
};

struct programs {
  struct script script; /* comes first, because its callbacks convert the pointer */
  struct buffer all;    /* a pointer to each program */
  struct buffer uses;   /* struct program_use */

  const struct task *task;
  struct program *caller; /* NULL in the line itself */
  bool has_built;
  unsigned guesses;
  void *by_name, *by_word, *by_inode;
};

/* Reads each script and computes each digest only once. */
void programs_find(struct programs *programs, const struct tasks *tasks, char **environment, const char *directory);
void programs_free(struct programs *programs);

/* Returns a digest of a variable's value that is too short to reveal a key or a token. */
uint32_t variable_digest(char **environment, const char *name);

#endif
