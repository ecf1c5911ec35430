/* A process as it is to be on another node: what PROCESS says, taken apart and carried out. */
#ifndef PROVISION_PROCESS_H
#define PROVISION_PROCESS_H

#include <sys/types.h>

#include "wire.h"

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
  /* With NULL at their ends; to be freed. The strings are in the payload. */
  char **arguments, **environment;
};

struct owner {
  uint32_t uid, gid, group_count;
  const uint8_t *groups; /* u32 each, little-endian */
};

/* False where the payload is not what PROCESS is to be. */
bool process_decode(struct process *process, uint8_t *payload, size_t length);
void process_free(struct process *process);

/*
 * Becomes the process: in a child just made, with its standard streams in `streams` (a terminal: its name's file in all
 * three). Never returns; what is in the way is said on the process's own standard error, with status 126 or 127 as shells have
 * them, or 255 where it is no matter of the command.
 */
_Noreturn void process_become(const struct process *process, const struct owner *owner, const int streams[3]);

/* Replaces the session keyring with a new, empty one. */
void process_leave_keyring(void);

/* Sets a terminal as the client's is. */
void process_set_terminal(const struct process *process, int terminal);

/* Closes every descriptor from `first`, which is at least 1, upward. */
void process_close_files(int first);

#endif
