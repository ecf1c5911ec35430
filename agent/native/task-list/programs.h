/* Finds the programs and scripts that the lines of a list run, their inputs, and the variables that they expand. */
#ifndef PROVISION_LIST_PROGRAMS_H
#define PROVISION_LIST_PROGRAMS_H

#include "../client/script.h"
#include "tasks.h"
#include "versions.h"

/* This starts the name of an input, because the same file can also be a program. */
#define INPUT_PREFIX "<"

/*
 * A program, a function, an input or a variable on which results depend. The *body* of a script or function is a further entry without a
 * value, which holds what that text uses in one directory.
 */
struct program {
  char *name;                /* "./simulate", "python3", "/opt/run", "train()", "<./step.ini" or "$SIZE" */
  char value[VERSION_BYTES]; /* empty until a line uses it */
  char *path;                /* NULL unless it is a file */
  uint64_t stamp;            /* of that file before `value` was read, or 0 */
  struct program *first_body;
  bool is_ignored;           /* a line writes or builds it, or it belongs to the login */
  bool may_be_written;       /* a line runs another command before it uses the file, or passes it as an argument */
  bool follows_build;        /* that command is a tool such as make */
  bool is_compiled, is_script, is_input, is_being_read;
  struct task *first_appender; /* the first unfinished task that appends to this file */

  /* These describe a body. */
  struct buffer callees;   /* a pointer to each program and body that it runs */
  struct buffer variables; /* a pointer to each variable that it takes from its caller */
  bool is_read;
  bool builds;         /* it runs a tool such as make */
  bool appends;        /* it appends to a file */
  bool uses_directory; /* it runs a program by a relative path */

  uint32_t used_for, checked_for; /* the position of the result for which variables.c and stale.c have taken it last */
  /* These belong to watch.c. */
  const struct task *watched_for;
  uint32_t watch_index;
  bool has_results;
};

struct program_use {
  const struct task *task;
  struct program *program;
};

struct programs {
  struct script script; /* comes first, because its callbacks convert the pointer */
  struct buffer all;    /* a pointer to each program */
  struct buffer uses;   /* struct program_use, in the order of the tasks */
  const char *shared_file; /* the first file to which several unfinished tasks append, or NULL */

  struct task *task;
  struct program *caller; /* NULL in the line itself */
  const struct script_variable *inherited; /* the newest variable that was set before the caller began */
  struct buffer line_inputs, line_arguments;
  bool has_built, has_worked;
  unsigned guesses;
  void *by_name, *by_word, *by_inode;
};

/* Computes each digest only once. It also sets `shares_file` in the tasks. */
void programs_find(struct programs *programs, const struct tasks *tasks, char **environment, const char *directory);
void programs_free(struct programs *programs);

/* Returns a digest of a variable's value that is too short to reveal a key or a token. */
uint32_t variable_digest(char **environment, const char *name);

/* The rest is shared by programs.c, variables.c and line-files.c. */

/* These add the entry if it is new. */
struct program *programs_named(struct programs *programs, const char *name);
struct program *programs_at(struct programs *programs, const char *path);
/* Makes a word an absolute path. Returns false if a part of it is unknown. */
bool programs_resolve(const struct programs *programs, const char *word, char path[PATH_MAX]);
/* Notes that the current line or script uses something. */
void programs_add_use(struct programs *programs, struct program *program);

/* The `on_variable` of `script`. */
void variables_take(struct script *script, const char *name, bool has_default);
/* Takes the variables of a script or function, except those that the current line or script has set for it. */
void variables_use(struct programs *programs, const struct program *program);

void line_files_note_output(struct programs *programs, const char *word);
void line_files_take_arguments(struct programs *programs, char **words);
void line_files_take_redirection(struct programs *programs, const struct redirection *redirection);
void line_files_end_line(struct programs *programs);
/* Reads the versions of the inputs that no line writes. */
void line_files_read_inputs(struct programs *programs);

#endif
