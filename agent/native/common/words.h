/* Recognizes the names of programs and options. */
#ifndef PROVISION_WORDS_H
#define PROVISION_WORDS_H

#include <stdbool.h>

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

/* Returns the part of a path after its last slash. */
const char *last_part(const char *path);

/* Returns PROGRAM_NONE unless the name is that of a shell or a standard utility, which behaves alike in every release of a distribution. */
enum program_kind standard_kind(const char *name);

/* Returns the part of a text that makes a compiler select the processor of its own machine, as in -march=native, or NULL. */
const char *native_option_in(const char *text);

#endif
