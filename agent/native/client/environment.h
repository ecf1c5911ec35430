/* Reads a job's environment, which can differ from that of this process. */
#ifndef PROVISION_ENVIRONMENT_H
#define PROVISION_ENVIRONMENT_H

#include <stdbool.h>

/* Returns the value of a variable, or NULL. */
const char *variable_in(char **environment, const char *name);

/* Returns whether an entry is a function that bash has exported under this name. NULL matches any name. */
bool is_exported_function(const char *entry, const char *name);

#endif
