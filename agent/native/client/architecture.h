/* The option --architecture of mexec and mpmake. */
#ifndef PROVISION_ARCHITECTURE_H
#define PROVISION_ARCHITECTURE_H

#include <stdbool.h>

/* Returns "amd64", "arm64" or "any". The names of uname -m are accepted too; anything else is a usage error of `program`. */
const char *architecture_parse(const char *program, const char *text);

/* Returns this machine's architecture for NULL. */
const char *architecture_or_own(const char *architecture);

/* Returns true if a job for this architecture cannot run on this machine. NULL means this machine's architecture. */
bool architecture_is_foreign(const char *architecture);

#endif
