/* Decodes a PROCESS payload and executes the process that it describes. */
#ifndef PROVISION_PROCESS_H
#define PROVISION_PROCESS_H

#include <signal.h>
#include <sys/types.h>

#include "../common/leftovers.h"
#include "../common/wire.h"

#define LIMITS_MOST 32
#define CONTROLS_MOST 64

struct process {
  uint8_t flags;
  uint32_t file_mask;
  int32_t nice;
  uint64_t ignored, blocked;
  uint32_t limit_count;
  struct { uint32_t resource; uint64_t soft, hard; } limits[LIMITS_MOST];
  uint16_t rows, columns, x_pixels, y_pixels;
  uint32_t modes[4];
  uint32_t control_count;
  const uint8_t *controls;
  const char *directory, *output;
  int gate; /* set by mexecd: a descriptor for process_pass_gate, or 0 */
  bool reports_start; /* set by mexecd: the first standard error stays open until the exec, and gets the error of the start */
  /* NULL-terminated arrays that process_free releases. The strings point into the payload. */
  char **arguments, **environment;
};

struct owner {
  uint32_t uid, gid, group_count;
  const uint8_t *groups; /* u32 each, little-endian */
};

/* Returns false if the payload is malformed. */
bool process_decode(struct process *process, uint8_t *payload, size_t length);
void process_free(struct process *process);

/*
 * Execs the process in a newly forked child. `streams` holds its standard streams (with a terminal, the slave in all three). Never
 * returns. On failure it prints an error to the job's stderr and exits with 126 or 127 as shells do, or with 255 if the failure was not
 * caused by the command.
 */
_Noreturn void process_become(const struct process *process, const struct owner *owner, const int streams[3]);

/* Waits for a byte on `gate`, and closes it. Exits if none comes. The caller must have closed mexecd's other descriptors. */
void process_pass_gate(int gate);

/* Replaces the session keyring with a new, empty one. */
void process_leave_keyring(void);

/* Applies the size and modes of the client's terminal to `terminal`. */
void process_set_terminal(const struct process *process, int terminal);

/* Closes every descriptor from `first`, which is at least 1, upward. */
void process_close_files(int first);

#endif
