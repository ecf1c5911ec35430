/* mexec --list: runs each line of a file as a job, and continues where an earlier run has stopped. */
#ifndef PROVISION_TASK_LIST_H
#define PROVISION_TASK_LIST_H

#include "../client/client.h"

/* Each running task is a process on this machine, and a connection to the agent. */
#define MAX_RUNNING_TASKS 2048

/* The default of --retry in a list. */
#define TASK_RETRIES 3

struct list_options {
  const char *path;
  const char *shell;  /* NULL: that of the first line, or /bin/sh */
  int64_t timeout_ms; /* 0: no limit */
  unsigned jobs; /* 0: as many as the machines have cores */
  char **variables; /* the arguments of --env, NULL-terminated */
  bool fresh, keep_finished, dry_run, json, detach;
};

/* Returns the exit status. Does not return if a signal has stopped the list. `job` holds the options for every task. */
int task_list_main(const struct list_options *list, const struct run_options *job);

#endif
