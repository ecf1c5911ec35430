/* Keeps the machines busy with the tasks of a list, repeats those that lose their node, and records the results. */
#ifndef PROVISION_DISPATCH_H
#define PROVISION_DISPATCH_H

#include "appenders.h"
#include "capacity.h"
#include "report.h"
#include "task-list.h"
#include "watch.h"

struct dispatch {
  const struct list_options *list;
  struct run_options job;
  char working_directory[PATH_MAX];
  struct list_shell shell;
  struct tasks tasks;
  size_t next; /* no task before this index is due */
  struct journal journal;
  struct buffer changes; /* a string for each option or program that has changed since the finished tasks ran */
  struct list_watch watch;
  struct appenders appenders;
  struct capacity capacity;
  struct progress progress;
  int stopped_by;  /* the signal that has interrupted the list, or 0 */
  bool has_failed; /* an error other than a task's has stopped the list */
  bool is_journal_broken;
};

/* Runs the tasks that are not done, and closes the journal. No task is running when this returns. */
void dispatch_tasks(struct dispatch *dispatch);

/* Adds a setting to the journal of a running list, and stops the list if that fails. */
void dispatch_record_setting(struct dispatch *dispatch, const char *name, const char *value);

#endif
