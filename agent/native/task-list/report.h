/* Prints the progress and the results of a list. */
#ifndef PROVISION_LIST_REPORT_H
#define PROVISION_LIST_REPORT_H

#include "journal.h"
#include "machines.h"

#define STALE_REMEDY "try: --fresh to run all tasks again, or --keep-finished to run only those that are not done"

struct progress {
  size_t total, done, failed; /* `done` includes earlier runs; `failed` does not */
  size_t done_before;
  int64_t began_ms, shown_ms;
  bool is_stale; /* a program or an input has changed during the run */
  bool is_shown; /* the terminal's last line is the progress line */
};

/* Redraws the progress line if standard error is a terminal and the line is due. */
void report_progress(struct progress *progress, unsigned running);

/* Prints a message in place of the progress line, with its control characters replaced. */
void report_note(struct progress *progress, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Prints a task's result, its command and its log. */
void report_task(struct progress *progress, const struct journal *journal, const struct task *task);

/* Prints the failed tasks and the totals. */
void report_summary(struct progress *progress, const struct journal *journal, const struct tasks *tasks, bool dry_run);

/* These print to standard output: the commands that are not done, and the state of every task as JSON. */
void report_unfinished(const struct tasks *tasks);
void report_json(const struct journal *journal, const struct tasks *tasks, const struct machines *machines, const struct buffer *changes);

#endif
