/* Keeps the machines busy with the tasks of a list, repeats those that lose their node, and records the results. */
#ifndef PROVISION_DISPATCH_H
#define PROVISION_DISPATCH_H

#include "capacity.h"
#include "report.h"
#include "task-list.h"

struct dispatch {
  const struct list_options *list;
  struct run_options job;
  char working_directory[PATH_MAX];
  struct list_shell shell;
  struct tasks tasks;
  size_t next; /* no task before this index is due */
  struct journal journal;
  struct buffer changes; /* a string for each option or program that has changed since the finished tasks ran */
  struct capacity capacity;
  struct progress progress;
  int stopped_by;  /* the signal that has interrupted the list, or 0 */
  bool has_failed; /* an error other than a task's has stopped the list */
};

/* Runs the tasks that are not done, and closes the journal. No task is running when this returns. */
void dispatch_tasks(struct dispatch *dispatch);

#endif
