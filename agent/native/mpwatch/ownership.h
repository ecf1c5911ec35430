/* Decides from its name whether a shared file belongs to the line, so that no concurrent recipe of a correct makefile uses it. */
#ifndef PROVISION_OWNERSHIP_H
#define PROVISION_OWNERSHIP_H

#include "watch.h"

enum ownership {
  OWN_NOT,
  OWN_TARGET,
  OWN_OUTPUT,    /* an output of the line's compiler, or a by-product of libtool or Kbuild */
  OWN_MODULE,    /* a Fortran module, which the compiler reads before it replaces it */
  OWN_TEMPORARY, /* a file that must not exist before the line or after it */
};

/* `path` is resolved. */
enum ownership ownership_of(const struct watch *watch, const char *path);
/* Returns true for the directory that all lines of libtool share. They create it if it is missing, so undo can leave it. */
bool is_libtool_directory(const struct watch *watch, const char *path);

#endif
