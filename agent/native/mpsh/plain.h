#ifndef PROVISION_PLAIN_H
#define PROVISION_PLAIN_H

#include <stdbool.h>

/* Splits a line into a NULL-terminated argv that the caller owns. Returns NULL if the line is empty or needs a shell. */
char **plain_words(const char *script);

/* Returns true if a line only prepares its shell and then ends, so that no shell has to be started for it. Linux's makefiles run six such
 * lines (`set -e; trap '…' INT;`) for each object file, all on make's machine. */
bool does_nothing(const char *script);

#endif
