/* Chooses the shell of a list, from the option --shell or from the list's first line. */
#ifndef PROVISION_LIST_SHELL_H
#define PROVISION_LIST_SHELL_H

#include <stdbool.h>

#define MAX_SHELL_WORDS 32

struct list_shell {
  char *words[MAX_SHELL_WORDS + 1]; /* the program and its options */
  bool is_named;                    /* the user has chosen it */
  bool is_posix;                    /* it lacks the extensions of bash on some machines */
  bool is_bash_here;                /* it is /bin/sh, which is bash on this machine */
  char **environment;               /* of the tasks */
  const char *directory;            /* of the tasks */
};

/* Sets the first four fields. `option` can be NULL. Exits with a message if it names no shell. */
void shell_choose(struct list_shell *shell, const char *option, const char *first_line);

/* Returns the arguments that run a line, which are valid until the next call. With `only_parses`, the shell just checks the syntax. */
char **shell_arguments(const struct list_shell *shell, const char *line, bool needs_bash, bool only_parses);

/* Returns true if the shell on this machine reports a syntax error in a line. */
bool shell_rejects(const struct list_shell *shell, const char *line);

/* Returns the value of one of the tasks' variables, or NULL. */
const char *shell_variable(const struct list_shell *shell, const char *name);

bool shell_has_function(const struct list_shell *shell, const char *name);
bool shell_has_program(const struct list_shell *shell, const char *name);

#endif
