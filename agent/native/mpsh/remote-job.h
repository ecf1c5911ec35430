/* Starts the job of a recipe line on a node. */
#ifndef PROVISION_REMOTE_JOB_H
#define PROVISION_REMOTE_JOB_H

#include "../client/client.h"
#include "line.h"

struct remote_job {
  const struct line *line;
  const struct recipe *recipe;
  char **words;
  struct run_loss *loss; /* shared with the parent process */
};

/* Runs a `struct remote_job` with this process's output, and returns its exit status. It changes the environment, so a child calls it. */
int remote_job_run(const void *context);

#endif
