/* The shared directories of make's machine: lines of "+PATH" for a shared directory, and "-PATH" for a local mount below one. */
#ifndef PROVISION_SHARED_LIST_H
#define PROVISION_SHARED_LIST_H

#include <stddef.h>

/* Returns the length of the shared directory that contains a resolved path, or 0 if the path is local. */
size_t shared_root_length(const char *list, const char *path);

#endif
