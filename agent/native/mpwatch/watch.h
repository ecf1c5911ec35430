/* The state of mpwatch while one recipe line runs on a node. */
#ifndef PROVISION_WATCH_H
#define PROVISION_WATCH_H

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "../mpsh/recipe.h"
#include "../mpsh/stay.h"
#include "path-table.h"
#include "report.h"

/* The flags of an entry in `watch.processes`. */
enum { PROCESS_SEEN = 1, PROCESS_ALIVE = 2, PROCESS_HAS_TEMPORARY = 4 };

struct watch {
  const char *marker, *ignored, *shared;
  bool compiles, any_architecture, has_target_copy;
  pid_t target_opener; /* the process that has opened the target without changing its content, or 0 */
  struct recipe recipe;
  struct name_test *name_tests;
  bool has_sent_signal;
  pid_t caller; /* the thread whose system call is being examined */
  bool has_temporary_failure; /* a process has failed after it created a temporary file on this node */
  char target[PATH_MAX]; /* resolved */
  char command_file[PATH_MAX]; /* resolved; empty unless make's machine has a copy */
  struct stat placeholder; /* the file that stands in for the descriptors that the line inherits at home */
  struct path_table paths, processes;
  char pending[PATH_MAX]; /* a path whose lookup has not been examined yet, or empty */
  bool pending_is_read;
  enum stay stopped;
  char detail[256];
};

struct path_entry *process_entry(struct watch *watch, pid_t pid);

/* Queues a record for make's machine. */
void report_add(const struct watch *watch, enum record_type type, const char *text);
void report_flush(void);

/* Records the first reason for which the line must run at home. The tracer then kills the line before its current call takes effect. */
void watch_stop(struct watch *watch, enum stay reason, const char *detail);

#endif
