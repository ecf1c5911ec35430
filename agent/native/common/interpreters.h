/* Finds the script in the command line of a common interpreter. */
#ifndef PROVISION_INTERPRETERS_H
#define PROVISION_INTERPRETERS_H

#include <stdbool.h>

bool is_interpreter(const char *name);

/* Returns the file that an interpreter runs, or NULL. All arguments after that file, or after code in an option, are data.
 * `input` is the file on the command's standard input, or NULL. */
const char *source_of(char **words, const char *input);

#endif
