/* Notices that a program or an input changes while the list runs. docs/design/jobs.md explains which changes are the tasks' own. */
#ifndef PROVISION_LIST_WATCH_H
#define PROVISION_LIST_WATCH_H

#include "../common/wire.h"
#include "tasks.h"

struct dispatch;
struct programs;

/* These are flat, so that they can be hidden from the workers. */
struct list_watch {
  struct buffer files;
  struct buffer texts;  /* the names and paths of the files */
  struct buffer uses;   /* the index of each file that a task uses, in the order of the tasks */
  struct buffer starts; /* for each task, and once more, the index of its first use */
};

/* Copies the files that the unfinished tasks use. */
void watch_begin(struct list_watch *watch, const struct tasks *tasks, const struct programs *programs);

/* Returns false, and stops the list, if the task would get another version of a file than earlier ones. */
bool watch_task_starts(struct dispatch *dispatch, const struct task *task);

/* Stops the list if a file has changed while the task ran. Call it before the result is recorded, and also if the task has not run. */
void watch_task_ends(struct dispatch *dispatch, const struct task *task, bool has_succeeded, int64_t elapsed_ms);

#endif
