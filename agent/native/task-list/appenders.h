/* Keeps the tasks that append to a common file on one machine, because appends from several NFS clients overwrite each other. */
#ifndef PROVISION_LIST_APPENDERS_H
#define PROVISION_LIST_APPENDERS_H

#include "../client/client.h"
#include "report.h"

struct appenders {
  char reason[400];
  struct machine *machine; /* NULL unless the options exclude the home node, and one of the permitted machines has been chosen */
  unsigned running;
  bool must_move; /* that machine has lost or refused a task */
};

/* `file` is the first of the common files. */
void appenders_begin(struct appenders *appenders, const char *file);

/* Returns false while the next such task needs another machine, and others still run on the previous one. */
bool appenders_may_start(const struct appenders *appenders);

/* Restricts a task's job to the one machine. Some machine must have capacity. */
void appenders_start(struct appenders *appenders, struct machines *machines, struct progress *progress, const struct task *task,
                     struct run_options *job);

void appenders_end(struct appenders *appenders, bool was_lost);

#endif
