/* The two pipes of job tokens. Each make takes tokens for the whole cluster, and any other program those for this machine's CPUs. */
#ifndef PROVISION_JOBSERVER_H
#define PROVISION_JOBSERVER_H

#include "build-state.h"

struct jobserver {
  int local[2], cluster[2];
  int taker;       /* a read end of the cluster's pipe that does not block, because make may take a token first */
  unsigned tokens; /* the cluster's tokens, in the pipe or held by a make */
};

/* Creates the pipes, describes them in `setup`, and names the local one in MAKEFLAGS. `limit` is the value of -j, or 0. */
void jobserver_begin(struct jobserver *jobserver, struct build_setup *setup, unsigned processors, unsigned limit);

/* Adds or takes back tokens, so that make runs this many jobs. */
void jobserver_adjust(struct jobserver *jobserver, unsigned jobs);
/* Removes -j and the jobserver from make's variables in this process. */
void jobserver_hide(void);
/* Names the jobserver in the variable that only cargo and rustc read, unless it is set. */
void jobserver_offer_to_cargo(const struct build_setup *setup);

#endif
