/* The table of the directory entries that a job has used, by their keys (file-systems.h). */
#ifndef PROVISION_USED_FILES_H
#define PROVISION_USED_FILES_H

#include <stdbool.h>

enum file_use {
  FILE_CREATED = 'c',
  FILE_RENAMED = 'n', /* The job has given this name to a file, which may be older than the job. */
  FILE_WRITTEN = 'w',
  FILE_READ = 'r',
  FILE_USED_BY_OTHERS = 'o', /* The job has created or renamed it, and a process outside the job has used it since. */
};

struct used_file {
  struct used_file *next;
  enum file_use use;
  char key[];
};

struct used_file *used_files_find(const char *key);
/* Returns the entry. A new one counts as read. */
struct used_file *used_files_add(const char *key);
/* Calls `visit` for each entry. It may add entries. */
void used_files_visit(void (*visit)(struct used_file *file));
/* Drops the entries of deleted files if the table has grown enough. Returns false if too many entries remain. */
bool used_files_prune(void);

#endif
