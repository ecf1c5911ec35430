/* Reads the text of a recipe line to estimate its cost. Whether it is safe on a node is not guessed here: mpwatch observes that. */
#ifndef PROVISION_RECIPE_H
#define PROVISION_RECIPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct recipe {
  char command[32]; /* the first program that is no file utility or builtin of the shell, or empty */
  uint64_t rule;    /* a hash of what the lines of one rule have in common, because make does not name the rule */
  bool runs_make;   /* one of the commands is make */
  bool names_make;  /* any word is make, as in `xargs make` */
  bool compiles;    /* the line has a compiler's option -c, -S, -E or --emit, and a source file */
  bool is_idle;     /* the line only prepares its shell, and then ends */
  bool is_incremental; /* the line has rustc's option for a cache, which rustc locks and changes in place */
  bool is_crate;    /* the line has rustc's option --crate-name */
  bool appends_to_command_file;
  bool uses_libtool; /* the line has libtool's option --mode=compile or --mode=link */
  char source[256]; /* the name of the last source file, or empty */
  char log[256];    /* a file other than the target to which the line always appends, or empty */
  char output[4096]; /* the value of -o, or rustc's output directory and crate name, or empty */
  char native[64];  /* an option that selects the processor of the compiling machine, or empty */
};

/* `arguments` is the command that make starts, and `make` the name of that make. */
struct recipe recipe_read(char **arguments, const char *make, const char *target);

/* Returns true for a file that a compilation writes without regard to its old content. Saving those would slow down each rebuild. */
bool is_object_file(const char *path);

/* Sets `path`, which has PATH_MAX bytes, to the file in which Kbuild records how it has built the target: `.NAME.cmd` beside it. */
void command_file_of(const char *target, char *path);

/* Returns the length of a file name without its last suffix. */
size_t stem_length(const char *name);

/* Returns true if the text matches one of the shell patterns in a list that blanks separate. `patterns` may be NULL. */
bool matches_any(const char *text, const char *patterns);

#endif
