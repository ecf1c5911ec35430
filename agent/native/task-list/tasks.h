/* Reads a list of commands, and gives each task an ID that does not depend on its line number. */
#ifndef PROVISION_TASKS_H
#define PROVISION_TASKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "shell.h"

/* Linux passes no longer argument to a program (MAX_ARG_STRLEN, with pages of 4 KiB). */
#define MAX_LINE_BYTES 131071

struct task_id {
  uint64_t high, low;  /* the hash of the command */
  uint32_t occurrence; /* 1 for the first line with this command, 2 for the second, and so on */
};

/* Every result after RESULT_DONE is a failure. */
enum task_result { RESULT_LEFT, RESULT_DONE, RESULT_STATUS, RESULT_SIGNAL, RESULT_LOST, RESULT_TIMEOUT, RESULTS };

struct task {
  struct task_id id;
  const char *command;
  const char *node;  /* the machine of the last result, or NULL */
  uint32_t line;
  uint32_t log_line; /* the line number in the name of the log; 0 if the task has no known log */
  uint32_t milliseconds;
  uint32_t position; /* the number of settings before its result in the journal */
  uint8_t result;    /* enum task_result */
  uint8_t value;     /* the exit status or the signal */
  uint8_t losses, refusals; /* counted within this run */
  bool needs_bash;
  bool shares_file; /* it appends to a file to which another unfinished task appends too */
  bool is_due;      /* this run has yet to start it */
  bool may_repeat;  /* it has failed in this run, and may run again if its machine is the cause */
  bool is_repeated; /* it has been queued again for that reason */
};

struct tasks {
  struct task *all; /* in the order of the list */
  struct task **by_id;
  size_t count;
  bool is_stream; /* the list has come from standard input or a pipe */
};

/* Reads and checks a whole list; "-" is standard input. Exits with a message if it is unreadable or invalid. The lines and the tasks
 * are not mapped in child processes. It also chooses the shell, with `shell_option` as for shell_choose. */
struct tasks tasks_read(const char *path, const char *shell_option, struct list_shell *shell);

/* Leaves memory out of child processes. Each task is a fork of this one, and must not get slower with the length of the list. */
void hide_from_children(const void *memory, size_t length);

/* Returns NULL if the list has no such task. */
struct task *tasks_find(const struct tasks *tasks, struct task_id id);

/* Continues a hash, which is FNV-1a with 128 bits. */
#define HASH_START ((unsigned __int128)0x6c62272e07bb0142 << 64 | 0x62b821756295c58d)
unsigned __int128 hash_more(unsigned __int128 hash, const void *bytes, size_t length);

/* Returns a hash of all commands that does not depend on their order. */
uint64_t tasks_hash(const struct tasks *tasks);

/* Stores the name of a node in a task. Tasks share one copy of each name. */
void task_set_node(struct task *task, const char *name);

#endif
