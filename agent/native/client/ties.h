/* Finds what ties a command to this machine, so that the agent places it only where it gives the same result. */
#ifndef PROVISION_TIES_H
#define PROVISION_TIES_H

#include <limits.h>

#include "../common/words.h"
#include "client.h"
#include "script.h"

/* Adds the fields that agent/cluster/jobs/ties.ts reads to a run request. */
void ties_add(const struct run_options *options, struct buffer *request);

/* Returns whether logins, terminals or desktops set a variable for every command. */
bool is_session_variable(const char *name);

/* The rest is shared by ties.c and the tie-*.c files. */

/* What another node must have at a path. agent/cluster/jobs/ties.ts describes the kinds. */
enum tie_kind { TIE_SAME, TIE_SHARED, TIE_TREE, TIE_UTILITY, TIE_NO_PROGRAM };

struct ties {
  struct script script; /* comes first, because its callback converts the pointer; relative paths are looked up in each of its directories */
  const struct run_options *options;
  const char *source;      /* the variable, option or script that is being examined, or NULL for the command */
  bool in_variable;
  bool in_guess;           /* the text may be in another language than the shell's */
  bool runs_other;         /* a program may start others that the command does not name */
  bool uses_jobserver;
  bool builds_paths;       /* the text is only the start of other paths, as in ROOT=/opt/tool */
  unsigned interpreters;   /* that are nested */
  unsigned guesses;        /* arguments that have been looked up in PATH because they may be programs */
  char shared_parent[PATH_MAX]; /* the directory of the last file that must be shared */
  struct buffer list;      /* JSON objects, each followed by a comma */
  unsigned count;
  struct buffer visited;   /* the names of the scripts and libraries that have been examined, each between two NUL bytes */
  struct buffer loader_cache;
  char stay[512];          /* why the command cannot leave; empty if it may */
};

/* ties.c */
void tie_add(struct ties *ties, enum tie_kind kind, const char *path);
/* Keeps the command on this machine. The first reason is reported. */
void tie_stay(struct ties *ties, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns true only in the first call with this name. */
bool tie_is_first_visit(struct ties *ties, const char *name);

/* What the examination of a script must not change for its caller. */
struct tie_context {
  const char *source;
  unsigned guesses;
  bool in_guess, in_variable, builds_paths;
};
struct tie_context tie_enter_file(struct ties *ties, const char *path);
void tie_leave_file(struct ties *ties, struct tie_context context);

/* tie-paths.c */
/* Examines a text that may be the path of a file that the command reads, writes or creates. */
void tie_path(struct ties *ties, const char *text);
/* Examines the paths inside a word, such as those in -I/a, --out=/b and /c:/d. */
void tie_paths_inside(struct ties *ties, const char *word);
/* Adds a tie, and another for the resolved path if that differs. */
void tie_resolved(struct ties *ties, enum tie_kind kind, const char *path);

/* tie-programs.c */
enum program_kind tie_program(struct ties *ties, const char *name);
/* Examines the directories in PATH that can replace the system's programs. */
void tie_search_path(struct ties *ties);

/* tie-libraries.c */
/* Examines the shared libraries that the loader of this machine would give to a program. */
void tie_libraries(struct ties *ties, const char *program);

/* tie-sources.c */
/* Examines the absolute paths that a script in another language than the shell's has in quotes. */
void tie_source_file(struct ties *ties, const char *path);

/* tie-words.c */
void tie_command(struct ties *ties, char **words);
/* Examines commands that run in a shell of their own. */
void tie_script(struct ties *ties, const char *text);
void tie_script_file(struct ties *ties, const char *path, bool is_sourced);
/* The `on_command` of `script`. */
void tie_script_command(struct script *script, const struct script_command *command);
/* Looks for compiler options that select this machine's CPU. */
void tie_native_options(struct ties *ties, const char *text);

/* tie-environment.c */
void tie_assignment(struct ties *ties, const char *name, const char *value);
void tie_environment(struct ties *ties);

/* tie-descriptors.c */
/* Returns N if an argument contains a path such as /dev/fd/N of an inherited descriptor above 2, and otherwise -1. */
int descriptor_in_path(const char *text);
/* Examines a text that may be the number of an inherited descriptor. */
void tie_descriptor_number(struct ties *ties, const char *text);
void tie_descriptors(struct ties *ties);

#endif
