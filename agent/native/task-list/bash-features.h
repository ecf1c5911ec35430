/* Finds the uses of bash that a POSIX shell skips or misreads, often with status 0. */
#ifndef PROVISION_BASH_FEATURES_H
#define PROVISION_BASH_FEATURES_H

#include "shell.h"

/* Returns the first such construct in a line, or NULL. The text is valid until the next call. */
const char *bash_feature_in(const struct list_shell *shell, const char *line);

/* Returns a command that bash would have found, but that a task's log reports as missing, or NULL. This covers the files that a line
 * reads, and the exported functions that dash removes from the environment of scripts. */
const char *bash_command_missed(const struct list_shell *shell, const char *line, const char *log);

#endif
