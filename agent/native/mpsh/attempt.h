/* One run of a recipe line on a node. Its output is held back until the result is known to be valid. */
#ifndef PROVISION_ATTEMPT_H
#define PROVISION_ATTEMPT_H

#include <sys/stat.h>

#include "../client/client.h"
#include "line.h"
#include "question.h"
#include "recipe.h"

#define NO_COPY (-1)

struct file_state {
  bool exists;
  struct stat status;
  char *content; /* NULL if the file has not been copied */
};

/* The state before an attempt, of the files that undo restores even if the node's records are lost. */
struct originals {
  struct file_state target, command_file;
};

struct attempt {
  int status;            /* a wait status */
  struct run_loss *loss; /* the node, and whether it has failed */
  int output;            /* a file with the standard output, or -1 if that is part of `errors` */
  struct buffer errors;  /* the error output without mpwatch's records */
  struct buffer records; /* each is a letter of enum record_type, a text and a NUL */
  bool is_complete;      /* mpwatch has sent its last record */
  bool is_cancelled;     /* mpsh has ended the line, because it had used a file that differs */
  const struct originals *originals;
};

#define FOR_EACH_RECORD(record, attempt) \
  for (const char *record = (const char *)(attempt)->records.data; record != NULL && record < (const char *)(attempt)->records.data + (attempt)->records.length; record += strlen(record) + 1)

/* Runs the line as a job. `loss` is shared memory that lists the nodes to avoid. `inherited` lists the descriptors that the line could use at home. */
struct attempt attempt_run(const struct line *line, const struct recipe *recipe, const char *inherited, struct run_loss *loss,
                           const struct originals *originals);

/* Writes the line's output. Returns false if that fails. */
bool attempt_print(const struct attempt *attempt);

/* Writes the line's output to a file that outlasts the build. Sets `path`, which is empty if that fails. */
void attempt_keep_output(const struct line *line, const struct attempt *attempt, char *path, size_t size);

/* Returns the state of a file. That includes the content of a regular file up to this size, which may be NO_COPY. */
struct file_state file_state_read(const char *path, long copy_bytes_most);

/* Undoes what the attempt has changed in the shared directories, so that the line can run again. Exits if that fails. */
void attempt_undo(const struct line *line, const struct attempt *attempt);

/* Lets other compilations read the entries that a valid attempt has stored in ccache. */
void attempt_publish(const struct attempt *attempt);

/* Returns true if the target exists, and no undone attempt has emptied it. */
bool is_intact(const char *target);

/* Returns why the attempt may not have given the result that it would give here, or STAY_NONE. Sets the question's `detail`. */
enum stay attempt_verify(const struct line *line, const struct attempt *attempt, struct question *question);

/* Does the same for the files that the attempt has reported so far. */
enum stay attempt_compare(const struct line *line, const struct attempt *attempt, struct question *question);

#endif
