/*
 * The output directory of a list: the tasks' logs, and the journal of their results.
 *
 * The journal starts with the line "mexec list", the format's version and the tasks' working directory. Each further line is a result: the
 * task's ID, its line number, the result, the exit status or signal, the node and the milliseconds. Tabs separate the fields. The last
 * result of a task counts.
 */
#ifndef PROVISION_JOURNAL_H
#define PROVISION_JOURNAL_H

#include <limits.h>
#include <stdio.h>

#include "tasks.h"

/* The name of a log leaves space for the rest of its path. */
#define MAX_OUTPUT_PATH (PATH_MAX - 64)

struct journal {
  char directory[MAX_OUTPUT_PATH];
  FILE *file; /* holds the lock; NULL in a dry run without a journal */
};

struct journal_options {
  const char *list;
  const char *output; /* NULL: derived from the list */
  const char *working_directory;
  bool fresh, dry_run;
};

/* Locks the journal and copies its results into the tasks. A dry run only reads it. Exits with a message on failure. */
void journal_open(struct journal *journal, const struct journal_options *options, struct tasks *tasks);

/* These return false with errno set on failure. */
bool journal_add(const struct journal *journal, const struct task *task);
bool journal_close(struct journal *journal);

void journal_log_path(const struct journal *journal, const struct task *task, char path[PATH_MAX]);

#endif
