/*
 * The reader of shell text, for the ties of jobs, the checks of lists and the recipe lines of mpmake. It runs nothing: it splits a text into
 * simple commands, notes its syntax, and expands the variables and directories that are known.
 */
#ifndef PROVISION_SCRIPT_H
#define PROVISION_SCRIPT_H

#include <limits.h>

#include "../common/wire.h"

/* This stands for the parts of a word that only the shell can expand. A path with it counts as a pattern. */
#define UNKNOWN_TEXT "*"

/* This stands for a substitution or for arithmetic in a word that is read verbatim. */
#define SUBSTITUTED_TEXT "$()"

#define MAX_DIRECTORIES 4
#define NOTE_BYTES 64

enum redirection_kind { REDIRECT_INPUT, REDIRECT_OUTPUT, REDIRECT_DESCRIPTOR, REDIRECT_TEXT };

struct redirection {
  enum redirection_kind kind;
  const char *text; /* the file or the descriptor, or the content of a here-document */
  bool appends;
  struct redirection *next; /* the one before it in the text */
};

struct script_command {
  char **words; /* expanded and NULL-terminated, with the assignments but without reserved words */
  struct redirection *redirections;
  unsigned assignments; /* the words before the program */
  unsigned number;      /* counts the commands as they begin; a command is reported after those in its substitutions */
  char separator[4];    /* the operator before it, such as && */
  bool is_read;         /* its output goes to a pipe, a file or a substitution */
  bool in_function;
};

/* What the reader has seen so far. */
struct script_syntax {
  char extension[NOTE_BYTES]; /* the first construct that fails in a POSIX shell */
  char ambiguity[NOTE_BYTES]; /* the first one that is valid there, but has another meaning than in bash */
  bool ends_with_backslash, ends_with_ampersand, has_here_document, defines_function, seems_incomplete;
  bool has_subshell; /* outside functions and substitutions */
  bool has_branch;   /* with if, case or || */
};

/* What a subshell or another script cannot change for its caller. */
struct script_scope {
  /* The working directory, and those to which the text has changed. The last is the current one, unless that `cd` was not run. */
  const char *directories[MAX_DIRECTORIES];
  unsigned directory_count;
  struct script_variable *variables;
};

struct script_file {
  const char *path, *real_path;
  const struct script_file *caller;
};

struct script {
  /* The caller sets these and the first directory. The callbacks can be NULL. */
  void (*on_command)(struct script *script, const struct script_command *command);
  void (*on_variable)(struct script *script, const char *name, bool has_default);
  char **environment;
  /* The words lose only their quotes and substitutions, and no command takes effect. This needs no environment and no directory. */
  bool is_verbatim;
  struct script_scope scope;

  const struct script_file *file; /* NULL outside script files */
  const char *exceeded;           /* the limit that has stopped the reading, as the end of a sentence about the command */
  bool is_stopped;                /* the caller can set it too */
  struct script_syntax syntax;
  unsigned depth, command_count;
  size_t bytes;
  void *files_run;
  struct buffer memory;
};

/* script.c */
/* Reads commands that run in the current shell. The caller restores `scope` if they run in another. */
void script_read(struct script *script, const char *text);

/* script-words.c */
/* Copies the next word of a text, verbatim and without its quotes. Returns the position after it, or NULL at the end of the text. */
const char *script_next_word(const char *text, char *word, size_t size);

/* script-syntax.c */
/* Stores a construct in `extension` or `ambiguity`, unless that has one already. */
void script_note(char note[NOTE_BYTES], const char *format, ...) __attribute__((format(printf, 2, 3)));

/* script-scope.c */
/* Takes over allocated memory, which lasts until script_reset. */
void *script_keep(struct script *script, void *memory);
char *script_format(struct script *script, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Frees the memory, and returns to the first directory and the environment. */
void script_reset(struct script *script);
/* Returns whether the text has set a variable after `since` was the newest. */
bool script_has_set(const struct script *script, const char *name, const struct script_variable *since);
/* Returns the value that the text has given to a variable, or NULL. */
const char *script_assigned(const struct script *script, const char *name);
/* Like script_assigned, but falls back to the environment. */
const char *script_variable(const struct script *script, const char *name);
void script_assign(struct script *script, const char *name, const char *value);
void script_define_function(struct script *script, const char *name);
bool script_defines_function(const struct script *script, const char *name);
/* Returns the body of a function that bash has exported, or NULL. */
const char *script_exported_function(const struct script *script, const char *name);
const char *script_directory(const struct script *script);
/* Makes a path absolute and removes `.` and `..`, also after a directory that does not exist yet. Returns false if it is too long. */
bool script_resolve(const char *directory, const char *text, char path[PATH_MAX]);
void script_change_directory(struct script *script, const char *text);
/* Copies the next entry of PATH as an absolute path. `rest` starts as NULL. */
bool script_next_in_path(const struct script *script, const char **rest, char directory[PATH_MAX]);

/* script-files.c */
/* Adds to the bytes that have been read. Returns false, and stops the reading, if they are too many. */
bool script_count_bytes(struct script *script, size_t bytes);
#define FIRST_LINE_BYTES 256
/* Copies the first line of a regular file. Returns false if the file is unreadable or does not start with text. */
bool script_first_line(const char *path, char line[FIRST_LINE_BYTES]);
/* Returns whether a program with this first line is run by a POSIX shell or one of its kind. */
bool script_is_for_shell(const char *first_line);
/* Finds the file of `sh NAME` or `. NAME`. */
bool script_find(const struct script *script, const char *name, char path[PATH_MAX]);
/* Returns whether a file belongs to the distribution or to the login. Those adapt to their machine, and are not read. */
bool script_is_of_system(const char *path);
/* Reads a file in the current shell if it is sourced, and otherwise in its own and only once. */
void script_read_file(struct script *script, const char *path, bool is_sourced);

#endif
