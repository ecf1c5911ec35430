/*
 * The output directory of a list: the tasks' logs, and the journal of their results.
 *
 * The journal starts with the line "mexec list", the format's version and the tasks' working directory. Each further line is a result: the
 * task's ID, its line number, the result, the exit status or signal, the node and the milliseconds. Tabs separate the fields. The last
 * result of a task counts.
 *
 * A line with "=", a name and a value is a setting: an option or the version of a program or input, with which the results after it
 * were made. A reader that does not know settings skips them as damaged results, so they need no new version.
 */
#ifndef PROVISION_JOURNAL_H
#define PROVISION_JOURNAL_H

#include <limits.h>
#include <stdio.h>

#include "../common/wire.h"
#include "tasks.h"

/* The name of a log leaves space for the rest of its path. */
#define MAX_OUTPUT_PATH (PATH_MAX - 64)

/* The header gives this setting its first value. */
#define DIRECTORY_SETTING "--chdir"

struct setting {
  char *name, *value;
  uint32_t position; /* 1 for the first in the journal */
};

struct journal {
  char directory[MAX_OUTPUT_PATH];
  FILE *file; /* holds the lock; NULL in a dry run without a journal */
  char *working_directory; /* of this run, as the journal stores it */
  struct buffer settings;  /* sorted by name and position */
};

struct journal_options {
  const char *list;
  const char *output; /* NULL: derived from the list */
  const char *working_directory;
  bool fresh, dry_run;
};

/* Locks the journal and copies its results into the tasks. A dry run only reads it. Exits with a message on failure. */
void journal_open(struct journal *journal, const struct journal_options *options, struct tasks *tasks);

/* Returns the last setting with this name up to a position. For results from before the first, it returns that one, or NULL. */
const struct setting *journal_setting(const struct journal *journal, const char *name, uint32_t position);
void journal_format_setting(struct buffer *records, const char *name, const char *value);
void journal_forget_settings(struct journal *journal);
/* Returns the absolute form of a stored working directory. */
const char *journal_resolve(const struct journal *journal, const char *stored, char path[PATH_MAX]);

/* Exits with a message about errno. */
_Noreturn void journal_fail(const char *action, const char *path);

/* These return false with errno set on failure. */
bool journal_add_settings(const struct journal *journal, const struct buffer *records);
bool journal_add(const struct journal *journal, const struct task *task);
bool journal_close(struct journal *journal);

void journal_log_path(const struct journal *journal, const struct task *task, char path[PATH_MAX]);

#endif
