/* Parses the parts of make's command line that mpmake needs. Does no I/O. */
#ifndef PROVISION_MAKE_ARGUMENTS_H
#define PROVISION_MAKE_ARGUMENTS_H

#include <stdbool.h>

struct make_arguments {
  char **words;  /* make's arguments without -j; words[0] is reserved for the program; has space to append one argument and NULL */
  int count;
  unsigned jobs; /* value of -j; 0 if -j is absent or has no number */
  bool has_jobs; /* -j is present */
  bool passive;  /* make runs no recipes (-n, -q, -t, -v, -h), so nothing is distributed */
  bool silent;
};

struct make_arguments make_arguments_read(int argc, char **argv);

/* Returns the value of -j in the variable MAKEFLAGS, or 0 if it has none or comes from a parent make's jobserver. */
unsigned make_flags_jobs(const char *flags);

#endif
