/* Recognizes the names of programs and options. */
#ifndef PROVISION_WORDS_H
#define PROVISION_WORDS_H

#include <linux/limits.h>
#include <stdbool.h>
#include <stddef.h>

/* What a program does with its arguments. */
enum program_kind {
  PROGRAM_NONE,     /* this machine has no such program */
  PROGRAM_PLAIN,    /* a standard utility that starts no other program */
  PROGRAM_LAUNCHER, /* a standard utility whose arguments end with a command, such as env */
  PROGRAM_SHELL,
  PROGRAM_OTHER,    /* any argument may be a program */
};

/* Returns whether a word is in a list that is separated by spaces. An entry that starts or ends with * matches a suffix or a prefix. */
bool is_listed(const char *list, const char *word);

/* Unlike strchr, this returns false for the end of a text. */
bool is_one_of(char character, const char *set);

/* Returns the part of a path after its last slash. */
const char *last_part(const char *path);

/* Makes a path absolute. Returns false if it is too long. */
bool join_path(const char *directory, const char *text, char path[PATH_MAX]);

bool is_of_distribution(const char *path);
/* Returns whether the distribution installs its programs in this directory. */
bool is_system_directory(const char *path);

/* Returns the length of the name of a variable or function at the start of a text. */
size_t name_length(const char *text);
bool is_assignment(const char *word);
/* Returns whether a command of the shell takes assignments as its arguments. */
bool is_declaration(const char *name);
/* Returns whether the shell runs a command itself, and starts no program for it. */
bool is_builtin(const char *name);
/* Returns whether a program other than a standard utility is known to have a command among its arguments. */
bool is_runner(const char *name);
bool is_own_command(const char *name);
/* Returns whether a variable names the directory in which programs keep their private files. */
bool is_temporary_variable(const char *name);

/* Returns PROGRAM_NONE unless the name is that of a shell or a standard utility, which behaves alike in every release of a distribution. */
enum program_kind standard_kind(const char *name);

/* Returns the part of a text that makes a compiler select the processor of its own machine, as in -march=native, or NULL. */
const char *native_option_in(const char *text);

#endif
